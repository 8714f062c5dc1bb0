# Puts `runner` into the PATH of a job on GitHub Actions. conf/ci/github.md describes it, and the test of that page runs
# the script below. The action has not run on GitHub yet.
name: Install Flotilla
description: Downloads a release of Flotilla, verifies its checksum and installs it

inputs:
  archive:
    description: The path or URL of an archive that .ci/dist made for this system. The default is the release that this action's Cargo.toml names.
    default: ""
  sha256:
    description: The SHA-256 that the archive must have, in lower case. A URL needs it. For a release, the default is in its SHA256SUMS.
    default: ""

runs:
  using: composite
  steps:
    - name: Install runner
      shell: bash
      env:
        ARCHIVE: ${{ inputs.archive }}
        SHA256: ${{ inputs.sha256 }}
      run: |
        fail() {
          echo "::error::$*" >&2
          exit 1
        }
        download() { curl --fail --silent --show-error --location --retry 3 "$1"; }
        manifest() { sed -n "s/^$1 = \"\(.*\)\".*/\1/p" "$GITHUB_ACTION_PATH/Cargo.toml" | head -n 1; }

        if [[ -z $ARCHIVE || $ARCHIVE == *://* ]]; then
          command -v curl >/dev/null || fail "The action needs curl. In a container, install it in an earlier step."
        fi
        if [ -z "$ARCHIVE" ]; then
          case $RUNNER_OS-$RUNNER_ARCH in
            Linux-X64) ending=x86_64-linux.tar.gz ;;
            Linux-ARM64) ending=aarch64-linux.tar.gz ;;
            macOS-X64) ending=x86_64-macos.tar.gz ;;
            macOS-ARM64) ending=aarch64-macos.tar.gz ;;
            Windows-X64) ending=x86_64-windows.zip ;;
            *) fail "Flotilla has no release for $RUNNER_OS on $RUNNER_ARCH. Install it with cargo instead." ;;
          esac
          version=$(manifest version)
          release=$(manifest repository)/releases/download/v$version
          name=flotilla-runner-$version-$ending
          ARCHIVE=$release/$name
          echo "Downloading Flotilla $version from $ARCHIVE"
          if [ -z "$SHA256" ]; then
            SHA256=$(download "$release/SHA256SUMS" | awk -v name="$name" '$2 == name { print $1 }') ||
              fail "Cannot download $release/SHA256SUMS. If $version is not released yet, use an earlier tag or the input archive."
            [ -n "$SHA256" ] || fail "The release $version has no checksum for $name."
          fi
        elif [[ $ARCHIVE == *://* && -z $SHA256 ]]; then
          fail "An archive from a URL needs the input sha256."
        fi

        directory=$RUNNER_TEMP/flotilla-archive
        rm -rf "$directory"
        mkdir "$directory"
        case $ARCHIVE in
          *://*) download "$ARCHIVE" >"$directory/archive" || fail "Cannot download $ARCHIVE." ;;
          *) cp "$ARCHIVE" "$directory/archive" || fail "Cannot read the archive $ARCHIVE." ;;
        esac
        # On Windows, tar would take the drive of an absolute path for the name of a machine.
        cd "$directory"

        if [ -n "$SHA256" ]; then
          # Older versions of macOS have only shasum.
          found=$(if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi <archive)
          [ "${found%% *}" = "$SHA256" ] || fail "The archive has the SHA-256 ${found%% *}, but $SHA256 was expected."
        fi

        # The archive for Windows is a zip file, and only those for Linux have a directory bin.
        if [ "$(head -c 2 archive)" = PK ]; then unzip -q archive; else tar -xzf archive; fi
        programs=$(echo flotilla-runner-*)
        if [ -d "$programs/bin" ]; then programs=$programs/bin; fi
        "$programs/runner" --version
        echo "$directory/$programs" >>"$GITHUB_PATH"
