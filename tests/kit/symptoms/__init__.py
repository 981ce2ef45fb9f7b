"""An operator who meets one fault, and knows only what `dfs status` says."""
