#!/bin/sh
# Prints the commit of this source tree as one word: "1a2b3c4d5e", "1a2b3c4d5e-dirty" if the sources differ from that commit, or
# "unknown".  A tree from `git archive` prints the commit that it was made from.  Run it from the top of the tree.
set -eu
# shellcheck disable=SC2016 # `git archive` replaces it, because of .gitattributes
archived='$Format:%H$'

# Whoever builds a tree trusts it, also as another user than its owner.
in_tree() {
    git -c safe.directory="$(pwd -P)" --no-optional-locks "$@" 2>/dev/null
}

# Without a .git here, git would describe a repository that merely contains this tree.
if [ -e .git ] && commit=$(in_tree rev-parse --verify HEAD); then
    # The Makefile compiles untracked sources too.
    changes=$(in_tree status --porcelain --untracked-files=no && in_tree ls-files --others --exclude-standard '*.[ch]' '*.proto') ||
        changes=unknown
    printf '%.10s%s\n' "$commit" "${changes:+-dirty}"
elif [ ${#archived} -ge 40 ]; then
    printf '%.10s\n' "$archived"
else
    echo unknown
fi
