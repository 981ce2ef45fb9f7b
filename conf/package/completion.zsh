#compdef dfs
# dfs completes its own commands, options and choices.  Where it offers nothing, zsh offers files.
local -a found before=("${(@)words[2,CURRENT-1]}")

compset -P 1 '-*=' && before+=("${IPREFIX%=}")
found=(${(f)"$($words[1] help -complete "${before[@]}" "$PREFIX" 2>/dev/null)"})
compadd -a found || _files
