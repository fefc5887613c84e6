/** The id of the cluster that `holdfast up` runs on loopback. */
export const LOCAL_CLUSTER_ID = "local";
