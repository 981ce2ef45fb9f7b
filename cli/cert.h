/* `dfs cert`: creates a CA and node certificates in the current directory, and the security.toml lines that use them. */
#ifndef DFS_CLI_CERT_H
#define DFS_CLI_CERT_H

#include <stdint.h>

/* argv: the nodes, each a comma list of its names and addresses.  Returns the exit status. */
int cert_main(uint32_t days, bool as_json, int argc, char **argv);

#endif
