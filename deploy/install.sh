#!/bin/sh
# Installs Portcullis from a release's archive. See docs/start/binary.md, or run it with --help.

# The shell reads up to the closing brace before it runs anything, so a truncated download does nothing.
{
    set -eu

    # `cargo xtask release --url` fills this in.
    url=''
    prefix=/usr/local

    usage() {
        cat <<END
Usage: install.sh [--prefix DIR] [--url URL]

Downloads the Portcullis archive for this machine, verifies its checksum, and installs it.

  --prefix DIR  Install into DIR/bin and DIR/share (default: $prefix).
  --url URL     Where the release's files are served${url:+ (default: $url)}.
END
    }

    fail() {
        printf 'install.sh: %s\n' "$1" >&2
        exit "${2:-1}"
    }

    parse_arguments() {
        while [ $# -gt 0 ]; do
            case $1 in
            --prefix=* | --url=*)
                set_option "${1%%=*}" "${1#*=}"
                ;;
            --prefix | --url)
                set_option "$1" "${2:-}"
                shift
                ;;
            -h | --help)
                usage
                exit
                ;;
            *) fail "unknown argument $1; see --help" 2 ;;
            esac
            shift
        done
        [ -n "$url" ] || fail "pass --url with the address of a release's files" 2
        case $prefix in
        /*) ;;
        *) prefix=$PWD/$prefix ;;
        esac
    }

    set_option() {
        [ -n "$2" ] || fail "$1 needs a value" 2
        case $1 in
        --prefix) prefix=$2 ;;
        --url) url=$(printf '%s' "${2%/}" | sed 's/ /%20/g') ;; # a directory's name may have spaces
        esac
    }

    # Prints this machine's part of an archive's name.
    detect_platform() {
        machine="$(uname -s) $(uname -m)"
        case $machine in
        'Linux x86_64') echo x86_64-linux ;;
        'Linux aarch64' | 'Linux arm64') echo aarch64-linux ;;
        *) fail "there is no binary for $machine, only for Linux on x86-64 and arm64" ;;
        esac
    }

    download() {
        # A redirect must not lead from HTTPS to plaintext.
        curl --fail --silent --show-error --location --proto-redir =https --connect-timeout 30 \
            --output "$work/$1" --url "$url/$1" || fail "cannot download $url/$1"
    }

    # Leaves the archive's verified contents in $work/archive.
    fetch_archive() {
        download SHA256SUMS
        pattern="^[0-9a-f]\{64\}  portcullis-[0-9A-Za-z.+-]*-$platform\.tar\.gz\$"
        [ "$(grep -c "$pattern" "$work/SHA256SUMS")" = 1 ] ||
            fail "$url/SHA256SUMS must have exactly one checksum of an archive for $platform"
        entry=$(grep "$pattern" "$work/SHA256SUMS")
        archive=${entry#*  }
        download "$archive"
        [ "$(cd "$work" && sha256sum "$archive")" = "$entry" ] ||
            fail "$archive does not match its checksum in SHA256SUMS"
        mkdir "$work/archive"
        tar -xzof "$work/$archive" -C "$work/archive" --strip-components=1 || fail "cannot unpack $archive"
    }

    # Moves the examples and the licences to share/portcullis, and lists the files to install. The binary comes last.
    list_files() (
        cd "$work/archive"
        mkdir -p share/portcullis
        for name in *; do
            case $name in
            bin | share) ;;
            *) mv "$name" share/portcullis ;;
            esac
        done
        find bin share -type f ! -path bin/portcullis
        echo bin/portcullis
    )

    # Prints a hidden name beside a file's destination, from which a rename is atomic.
    staged() {
        printf '%s\n' "$prefix/${1%/*}/.${1##*/}.$$"
    }

    # Nothing is replaced until all files have been copied and the new binary has run.
    install_files() {
        while read -r file; do
            [ ! -d "$prefix/$file" ] || fail "$prefix/$file is a directory"
            { mkdir -p "$prefix/${file%/*}" && cp "$work/archive/$file" "$(staged "$file")"; } ||
                fail "cannot write to $prefix; run as root, or choose another directory with --prefix"
        done <"$work/files"
        version=$("$(staged bin/portcullis)" --version) || fail "the binary does not run on this machine"
        while read -r file; do
            mv -f "$(staged "$file")" "$prefix/$file"
        done <"$work/files"
    }

    clean_up() {
        if [ -f "$work/files" ]; then
            while read -r file; do
                [ ! -e "$(staged "$file")" ] || rm -f "$(staged "$file")"
            done <"$work/files"
        fi
        rm -rf "$work"
    }

    parse_arguments "$@"
    platform=$(detect_platform)
    for program in curl gzip sha256sum tar; do
        command -v "$program" >/dev/null || fail "$program is not installed"
    done
    umask 022
    work=$(mktemp -d)
    trap clean_up EXIT
    trap 'exit 1' HUP INT TERM

    fetch_archive
    list_files >"$work/files"
    install_files

    printf 'Installed %s as %s\n' "$version" "$prefix/bin/portcullis"
    case :$PATH: in
    *:"$prefix/bin":*) ;;
    *) printf 'Add %s to your PATH.\n' "$prefix/bin" ;;
    esac
}
