# Checks the new configuration with the new image. Then the arguments remove the members beyond `replicas`.
holdfast node --check --config /etc/holdfast/node.yaml >/dev/null || exit
# With 4 the cluster is down, or does not exist yet. The upgrade may be what brings it up.
holdfast "$@" || [ $? = 4 ]
