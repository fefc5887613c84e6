import { cpSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { cached, sh } from "../cache.js";

/** `uml` is Debian's user-mode-linux: an ordinary process, and the faster one. `qemu` emulates a PC with a newer kernel. */
export type KernelKind = "uml" | "qemu";

/** The first of these metapackages that apt knows names the kernel for qemu. */
const QEMU_KERNELS = ["linux-image-6.12-amd64", "linux-image-amd64"];

/** Mounts the machine's root directory and hands over to the guest's init. */
const INITRAMFS_INIT = `#!/busybox sh
for module in /modules/*; do /busybox insmod $module; done
/busybox mount -t 9p -o ro,trans=virtio,msize=512000,cache=loose root /root
exec /busybox switch_root /root $GUEST_DIRECTORY/init
`;

async function packageOf(kind: KernelKind): Promise<string> {
  if (kind === "uml") return "user-mode-linux";
  for (const name of QEMU_KERNELS) {
    const image = /Depends: (linux-image-\S+)/.exec(
      await sh("/", 'apt-cache depends "$1" || true', name),
    )?.[1];
    if (image !== undefined) return image;
  }
  throw new Error(`apt knows none of ${QEMU_KERNELS.join(", ")}; run apt-get update`);
}

async function buildInitramfs(directory: string, release: string): Promise<void> {
  const root = join(directory, "package", "initramfs");
  for (const name of ["modules", "root"]) mkdirSync(join(root, name), { recursive: true });
  writeFileSync(join(root, "init"), INITRAMFS_INIT, { mode: 0o755 });
  cpSync(await sh(root, "command -v busybox"), join(root, "busybox"), { dereference: true });
  const plan = await sh(
    root,
    'modprobe -d "$1" -S "$2" --show-depends -a virtio_pci 9pnet_virtio 9p',
    directory,
    release,
  );
  const modules = new Set(plan.match(/(?<=^insmod )\S+/gm));
  for (const [i, module] of [...modules].entries())
    await sh(root, 'xz -dcf "$1" >"$2"', module, `modules/${100 + i}.ko`);
  await sh(root, 'find . | busybox cpio -o -H newc >"$1"', join(directory, "initramfs"));
}

async function unpack(kind: KernelKind, directory: string): Promise<void> {
  const download =
    'apt-get -qq -o APT::Sandbox::User=root download "$1"; dpkg-deb -x ./*.deb package; rm ./*.deb';
  await sh(directory, download, await packageOf(kind));
  const find = async (...tests: string[]) =>
    join(directory, await sh(directory, 'find package "$@"', ...tests));
  mkdirSync(join(directory, "lib"));
  renameSync(dirname(dirname(await find("-name", "modules.order"))), join(directory, "lib", "modules"));
  renameSync(
    await find("-type", "f", "-name", kind === "uml" ? "linux.uml" : "vmlinuz-*"),
    join(directory, "kernel"),
  );
  const [release = ""] = readdirSync(join(directory, "lib", "modules"));
  await sh(directory, 'depmod -b . "$1"', release);
  if (kind === "qemu") await buildInitramfs(directory, release);
  rmSync(join(directory, "package"), { recursive: true });
}

/** The directory with `kernel`, `lib/modules` and, for qemu, `initramfs`. The first call downloads the kernel with apt. */
export function kernelDirectory(kind: KernelKind): Promise<string> {
  return cached(kind, (directory) => unpack(kind, directory));
}
