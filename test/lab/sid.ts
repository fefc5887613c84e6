import { sh } from "./cache.js";

/** An apt whose state is all in ./apt, with sid from the machine's own Debian mirror. It knows of no installed package. */
const DOWNLOAD = `mkdir -p apt/lists/partial apt/archives/partial apt/none
touch apt/status
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror sid main" >apt/sources.list
cat >apt/conf <<END
Dir { State "$PWD/apt"; State::status "$PWD/apt/status"; Cache "$PWD/apt"; Log "$PWD/apt"; };
Dir::Etc { SourceList "$PWD/apt/sources.list"; SourceParts "$PWD/apt/none"; };
APT { Sandbox::User "root"; Install-Recommends "false"; Update::Error-Mode "any"; };
Acquire::Languages "none";
END
apt-get -qq -c apt/conf update
apt-get -qq -c apt/conf install --download-only "$@"`;

const UNPACK = `chmod 755 .
for name in bin sbin lib lib64; do mkdir -p usr/$name; ln -s usr/$name .; done
for package in apt/archives/*.deb; do dpkg-deb --fsys-tarfile "$package" | tar x --keep-directory-symlink; done
rm -r apt`;

/** Unpacks packages of Debian's sid, with all that they depend on, into an empty directory. No maintainer script runs. */
export async function unpackFromSid(directory: string, packages: readonly string[]): Promise<void> {
  await sh(directory, DOWNLOAD, ...packages);
  await sh(directory, UNPACK);
}
