# dfs completes its own commands, options and choices.  Where it offers nothing, bash offers files.
_dfs() {
    local word words=()

    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        [[ $word == = ]] || words+=("$word")
    done
    mapfile -t COMPREPLY < <("$1" help -complete "${words[@]}" "$2" 2>/dev/null | sort -u)
}
complete -o default -F _dfs dfs
