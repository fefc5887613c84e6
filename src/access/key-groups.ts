/** Which certificates belong to a group of file servers, and so see and take its resume keys and named locks. */
import { prefixOf } from "../wire/group-names.js";
import { groupOf } from "../wire/server-record.js";
import type { Policy } from "./subject.js";

export class KeyGroups {
  /** `isOperator`: an operator's snapshot has all keys anyway. */
  constructor(
    private readonly certificate: string,
    private readonly isOperator: () => boolean,
    private readonly policy: Pick<Policy, "keyGroups" | "node" | "hasGroup">,
  ) {}

  admits(group: string): boolean {
    return this.admitsByRule(group) || this.inheritedGroup() === group;
  }

  /** The group of a server that names none. */
  defaultGroup(): string {
    // Its operator has put a listed certificate into a group, so a group of its own would be a silent mistake.
    const isListed = this.listed().some((group) => this.lists(group));
    return isListed || this.admits("") ? "" : this.certificate;
  }

  /** True if the certificate is in the group only because the cluster knew its server before groups were private. */
  isInherited(group: string): boolean {
    return !this.admitsByRule(group) && this.inheritedGroup() === group;
  }

  /** The group that keeps this certificate from a lock or a key: its names begin with its own and a slash. */
  closes(name: string): string | undefined {
    if (!name.includes("/")) return undefined;
    if (this.isOutsider(name) && this.policy.hasGroup?.(prefixOf(name))) return prefixOf(name);
    return this.listed().find((group) => name.startsWith(`${group}/`) && !this.admits(group));
  }

  /** True if this name would be closed to the certificate once its group is known. */
  isOutsider(name: string): boolean {
    const group = prefixOf(name);
    return group !== "" && !this.admits(group);
  }

  /** The groups that `tls.keyGroups` names. */
  listed(): string[] {
    return Object.keys(this.policy.keyGroups?.() ?? {});
  }

  lists(group: string): boolean {
    const groups = this.policy.keyGroups?.() ?? {};
    return Object.hasOwn(groups, group) && !!groups[group]?.includes(this.certificate);
  }

  private admitsByRule(group: string): boolean {
    return group === this.certificate || this.lists(group) || this.isOperator();
  }

  private inheritedGroup(): string | undefined {
    const server = this.policy.node?.(this.certificate);
    if (!server?.foreign || server.certificate) return undefined;
    return this.listed().includes(groupOf(server)) ? undefined : groupOf(server);
  }
}
