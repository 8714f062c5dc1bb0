# Runs the step of the book's CI recipe that installs Flotilla, from this repository's last commit through a git URL.
home=$logs/ci-recipe
rm -rf "$home"
mkdir -p "$home"
script=$(sed -n '/name: Install Flotilla/,/GITHUB_PATH/p' docs/how-to/ci.md | sed '1,/run: |/d')
export CARGO_HOME=${CARGO_HOME:-~/.cargo} RUSTUP_HOME=${RUSTUP_HOME:-~/.rustup}
HOME=$home GITHUB_PATH=$home/path FLOTILLA_GIT=file://$PWD FLOTILLA_REV=$(git rev-parse HEAD) bash -ec "$script"
cp -R tests/demo "$home"
cd "$home/demo" && "$(<"$home/path")/runner" --no-history
