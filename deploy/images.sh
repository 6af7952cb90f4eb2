# shellcheck shell=bash
# Builds container images with docker, podman or buildah. deploy/image, deploy/release and .ci/long read this file.

# find_engine NAME... prints ENGINE if it is set, and otherwise the first of the named engines that works here.
find_engine() {
	local name
	case ${ENGINE-} in
	'') ;;
	docker | podman | buildah) set -- "$ENGINE" ;;
	*) echo "ENGINE is $ENGINE, but must be docker, podman or buildah" >&2 && return 1 ;;
	esac
	for name; do
		# A client without its daemon or virtual machine cannot build.
		if run_engine "$name" info >/dev/null 2>&1; then
			echo "$name"
			return
		fi
	done
	echo "no container engine works here (tried: $*). Install one, or start it: \"$1 info\" shows what is wrong" >&2
	return 1
}

# run_engine ENGINE ARGUMENT... runs an engine. With these settings, buildah also works inside a container.
run_engine() {
	if [[ $1 = buildah ]]; then
		BUILDAH_ISOLATION=chroot buildah --storage-driver vfs "${@:2}"
	else
		"$@"
	fi
}

# build_image ENGINE CONTAINERFILE BINARY ARCHITECTURE TAG builds an image around a binary for Linux.
# COMPAT_BASE replaces the base image of Containerfile.compat.
build_image() {
	local engine=$1 file=$2 binary=$3 architecture=$4 tag=$5 context code=0
	local options=(--quiet --platform "linux/$architecture" --tag "$tag")
	[[ $file != *.compat || -z ${COMPAT_BASE-} ]] || options+=(--build-arg "BASE=$COMPAT_BASE")
	context=$(mktemp -d) || return
	# The modes must not depend on the umask, because another user runs the image.
	install -d -m 755 "$context/data" &&
		install -m 755 "$binary" "$context/chasqui" &&
		cp "$file" "$context/Dockerfile" &&
		run_engine "$engine" build "${options[@]}" "$context" >/dev/null || code=$?
	rm -rf "$context"
	return $code
}

# move_image ENGINE TAG FILE moves an image out of the engine, into an archive that docker, podman and containerd load.
move_image() {
	local engine=$1 tag=$2 file=$3
	rm -f "$file"
	if [[ $engine = docker ]]; then
		docker save --output "$file" "$tag" || return
	else
		# "podman save" would write the name localhost/chasqui, which Docker does not find as chasqui.
		run_engine "$engine" push --quiet "$tag" "docker-archive:$file:$tag" || return
	fi
	run_engine "$engine" rmi "$tag" >/dev/null
}
