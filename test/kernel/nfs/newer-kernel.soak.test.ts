import type { Guest } from "../../lab/guest/guest.js";
import { useLab } from "../../lab/mocha.js";
import { assertPosixCases, mountedGuest, NFS_PACKAGES, NfsClients } from "./client.js";

// Under software emulation the programs of failover.slow.test.ts would take far too long.
describe("NFS mounts of Linux 6.12", function () {
  this.timeout(900_000);
  const lab = useLab({ storage: "local", virtualIp: true, servesNfs: true }, NFS_PACKAGES);
  let guest: Guest;

  before(async () => {
    guest = await mountedGuest(lab(), "qemu");
  });

  it("everyday POSIX works between two clients", () => assertPosixCases(guest, 100));

  it("a writer keeps its lock and its records through a kill", async () => {
    const clients = await NfsClients.start(lab(), guest);
    const node = await clients.serving();
    await clients.pauseOf(
      () => node.kill(),
      () => node.start(),
    );
    await clients.assertNothingLost();
    clients.end();
  });
});
