/* What the comparison of legacy replicas uses of the server.  All of it is borrowed until legacy_watch_free(). */
#ifndef DFS_VOLUME_LEGACY_LEGACY_DEPS_H
#define DFS_VOLUME_LEGACY_LEGACY_DEPS_H

struct legacy_deps {
    const struct volume_node *node;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
    struct stamps *stamps;
    struct grpc_caller *caller;
};

#endif
