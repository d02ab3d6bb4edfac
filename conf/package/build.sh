#!/bin/sh
# Makes the packages of a release: build.sh BIN PACKAGE..., where BIN has its programs, made from
# these Go packages. bin/package/ gets the .deb and the .tar.gz, and tree/, what is in both. Their
# version is the one that the programs say. The architecture is go's; for cross-compiled programs,
# EMULATOR runs them and STRIP names the tool, see .ci/arm64-toolchain.
set -eu
cd "$(dirname "$0")/../.."
[ $# -ge 2 ] || { echo "usage: $0 BIN PACKAGE..." >&2; exit 2; }
bin=$1
shift
out=bin/package
tree=$out/tree
usr=$tree/usr
ARCH=$(go env GOARCH)
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1

fail() {
	echo "make package: $1" >&2
	exit 1
}

rm -rf "$out"
mkdir -p "$usr/bin" "$usr/lib/systemd/system" "$usr/lib/systemd/system-generators" "$usr/share/man/man1" "$usr/share/doc/pegasus" \
	"$usr/share/bash-completion/completions" "$usr/share/zsh/vendor-completions" "$tree/etc/pegasus" "$tree/etc/logrotate.d"

for package; do
	p=${package##*/}
	sh conf/package/check-libraries.sh "$bin/$p"
	${STRIP:-strip} -o "$usr/bin/$p" "$bin/$p"
	sh conf/package/man.sh "$usr/bin/$p" | gzip -9n >"$usr/share/man/man1/$p.1.gz"
done
${EMULATOR:-} "$usr/bin/pegasus-shell" completion bash >"$usr/share/bash-completion/completions/pegasus-shell"
${EMULATOR:-} "$usr/bin/pegasus-shell" completion zsh >"$usr/share/zsh/vendor-completions/_pegasus-shell"

sh conf/package/configuration.sh "$tree/etc/pegasus"
cp conf/package/systemd/*.service "$usr/lib/systemd/system/"
CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o "$usr/lib/systemd/system-generators/pegasus-mounts" ./shard/pegasus-replica/mounts
cp conf/package/logrotate "$tree/etc/logrotate.d/pegasus"

doc=$usr/share/doc/pegasus
sh conf/package/manual.sh "$doc"
cp LICENSE "$doc/copyright"
sh conf/package/licences.sh "$@" | gzip -9n >"$doc/licences-of-libraries.gz"
find "$tree" -type d -exec chmod 755 {} +
find "$tree" -type f -exec chmod u=rwX,go=rX {} +

# Debian sorts 1.2.3~rc1 before 1.2.3, and wants a digit first.
version=$(${EMULATOR:-} "$usr/bin/pegasus-meta" --version | cut -d ' ' -f 2)
VERSION=$(echo "$version" | sed 's/-\(alpha\|beta\|rc\)/~\1/; s/^[^0-9]/0~&/')
export VERSION ARCH
CGO_ENABLED=0 GOARCH=$(go env GOHOSTARCH) \
	go run $nfpm package --config conf/package/nfpm.yaml --packager deb --target "$out/pegasus_${VERSION}_$ARCH.deb"

# Without the package manager, programs are best where one folder has them all.
name=pegasus-$version-linux-$ARCH
tar -czf "$out/$name.tar.gz" -C "$tree" --owner=0 --group=0 --transform "s,^usr/,$name/,;s,^etc/,$name/etc/," usr/bin usr/lib usr/share etc/pegasus etc/logrotate.d
ls -l "$out"/*.deb "$out"/*.tar.gz
