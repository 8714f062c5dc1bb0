# Puts `runner` into the PATH of a job on GitHub Actions. docs/how-to/ci-github.md describes it, and the test of that page runs
# the scripts below. The action has not run on GitHub yet.
name: Install Flotilla
description: Installs Flotilla's runner from an archive, or builds it from source and caches the result

inputs:
  archive:
    description: The path or URL of an archive that .ci/dist made for this system. Without it, runner is built with cargo.
    default: ""
  sha256:
    description: The SHA-256 that the archive must have, in lower case. A URL needs it.
    default: ""

runs:
  using: composite
  steps:
    - name: Unpack the archive
      if: inputs.archive != ''
      shell: bash
      env:
        ARCHIVE: ${{ inputs.archive }}
        SHA256: ${{ inputs.sha256 }}
      run: |
        if [[ $ARCHIVE == *://* && -z $SHA256 ]]; then
          echo "::error::An archive from a URL needs the input sha256."
          exit 1
        fi
        directory=$RUNNER_TEMP/flotilla-archive
        rm -rf "$directory"
        mkdir "$directory"
        case $ARCHIVE in
          *://*) curl --fail --silent --show-error --location --retry 3 --output "$directory/archive" "$ARCHIVE" ;;
          *) cp "$ARCHIVE" "$directory/archive" ;;
        esac
        # On Windows, tar would take the drive of an absolute path for the name of a machine.
        cd "$directory"

        if [ -n "$SHA256" ]; then
          # Older versions of macOS have only shasum.
          found=$(if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi <archive)
          if [ "${found%% *}" != "$SHA256" ]; then
            echo "::error::The archive has the SHA-256 ${found%% *}, but $SHA256 was expected."
            exit 1
          fi
        fi

        # The archive for Windows is a zip file, and only those for Linux have a directory bin.
        if [ "$(head -c 2 archive)" = PK ]; then unzip -q archive; else tar -xzf archive; fi
        programs=$(echo flotilla-runner-*)
        if [ -d "$programs/bin" ]; then programs=$programs/bin; fi
        "$programs/runner" --version
        echo "$directory/$programs" >>"$GITHUB_PATH"

    # hashFiles() reads only the workspace, and a ref such as main does not say which source it stands for.
    - name: Compute the key of the cache
      id: source
      if: inputs.archive == ''
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        digest=$(find . \( -path ./.git -o -path ./target \) -prune -o -type f -exec cksum {} + | LC_ALL=C sort | git hash-object --stdin)
        # A program that was built on one image, such as ubuntu24, may not start on an older one.
        echo "key=flotilla-${ImageOS:-$RUNNER_OS}-$RUNNER_ARCH-$digest" >>"$GITHUB_OUTPUT"

    - name: Restore an earlier build
      id: cache
      if: inputs.archive == ''
      uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # 5.0.5
      with:
        path: ${{ runner.temp }}/flotilla-build
        key: ${{ steps.source.outputs.key }}

    - name: Build runner
      if: inputs.archive == ''
      shell: bash
      env:
        CACHE_HIT: ${{ steps.cache.outputs.cache-hit }}
      run: |
        directory=$RUNNER_TEMP/flotilla-build
        if [ "$CACHE_HIT" != true ]; then
          # In the workspace, the project's own rust-toolchain.toml would choose the compiler.
          cd "$GITHUB_ACTION_PATH"
          cargo install --locked --path . --bin runner --root "$directory" --target-dir "$RUNNER_TEMP/flotilla-target"
        fi
        "$directory/bin/runner" --version
        echo "$directory/bin" >>"$GITHUB_PATH"

    # actions/cache would save the build at the end of the job, and only if all tests passed.
    - name: Save the build
      if: inputs.archive == '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # 5.0.5
      with:
        path: ${{ runner.temp }}/flotilla-build
        key: ${{ steps.source.outputs.key }}
