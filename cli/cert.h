/* `dfs cert`: an authority and certificates for nodes, in the current folder, and the lines of security.toml that use them. */
#ifndef DFS_CLI_CERT_H
#define DFS_CLI_CERT_H

#include <stdint.h>

/* argv: the nodes, each a comma list of its names and addresses.  Returns the exit status. */
int cert_main(uint32_t days, int argc, char **argv);

#endif
