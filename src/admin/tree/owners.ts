/** Owners and groups as operators write and read them. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { type AskedCluster, askAny, askEach, nobody } from "../ask.js";

/** What is absent stays. */
export interface Owner {
  readonly uid?: number;
  readonly gid?: number;
}

/** The next number means "no change" to chown(2). */
const ID_MAX = 0xffff_fffe;
const ROOT = { name: "root", id: 0, gid: 0 };

type Kind = "user" | "group";

/** As for chown(1): `USER`, `USER:GROUP`, `:GROUP`, or `USER:` with the user's primary group. */
export async function parseOwner(cluster: AskedCluster, text: string): Promise<Owner> {
  const [user = "", group, ...rest] = text.split(":");
  if (rest.length > 0 || (user === "" && !group))
    throw invalid(`${JSON.stringify(text)} is not an owner`, "write USER, USER:GROUP or :GROUP");
  if (group === "") {
    const { id, gid } = await lookUp(cluster, "user", user);
    return { uid: id, gid };
  }
  return {
    ...(user !== "" && { uid: await idOf(cluster, "user", user) }),
    ...(group !== undefined && { gid: await idOf(cluster, "group", group) }),
  };
}

async function idOf(cluster: AskedCluster, kind: Kind, name: string): Promise<number> {
  if (!/^\d+$/.test(name)) return (await lookUp(cluster, kind, name)).id;
  if (Number(name) <= ID_MAX) return Number(name);
  throw invalid(`${name} is too large for an id`, `the largest is ${ID_MAX}`);
}

/** All nodes are asked: with the id of a host that disagrees, another person would get the files. */
async function lookUp(cluster: AskedCluster, kind: Kind, name: string): Promise<{ id: number; gid: number }> {
  if (name === ROOT.name || name === "0") return ROOT;
  const responses = await askEach(cluster, "LookUpOwners", { [`${kind}s`]: [name] });
  if (responses.every((response) => "error" in response)) throw nobody(responses);
  const found = responses.flatMap((response) => ("value" in response ? response.value[`${kind}s`] : []));
  const [first] = found;
  const id = kind === "user" ? "uid" : "gid";
  if (first === undefined)
    throw invalid(
      `no ${kind} "${name}" has a ${id}`,
      "write UID:GID in numbers, or see holdfast users ids; domain accounts need hostIds",
    );
  if (found.every((each) => each.id === first.id)) return first;
  throw invalid(`the nodes have different ${id}s for ${name}`, "give all hosts the same id mapping");
}

export type OwnerNames = (ids: Required<Owner>) => { readonly owner: string; readonly group: string };

/** An id without a name is shown as a number. */
export async function ownerNames(
  cluster: AskedCluster,
  owners: readonly Required<Owner>[],
): Promise<OwnerNames> {
  const distinct = (field: keyof Owner) => [...new Set(owners.map((owner) => String(owner[field])))];
  const reply = await askAny(cluster, "LookUpOwners", {
    users: distinct("uid"),
    groups: distinct("gid"),
  }).catch(() => null);
  const [users, groups] = [reply?.users, reply?.groups].map(
    (all = []) => new Map([...all, ROOT].map(({ id, name }) => [id, name])),
  );
  return ({ uid, gid }) => ({
    owner: users?.get(uid) ?? String(uid),
    group: groups?.get(gid) ?? String(gid),
  });
}

function invalid(message: string, next: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });
}
