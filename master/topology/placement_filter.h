/* Restricts an assign or a new volume to a data center, rack or server. */
#ifndef DFS_MASTER_TOPOLOGY_PLACEMENT_FILTER_H
#define DFS_MASTER_TOPOLOGY_PLACEMENT_FILTER_H

#include "master/topology/data_node.h"
#include "needle/bytes.h"

/* Empty fields mean anywhere.  data_node is a server's address or its id. */
struct placement_filter {
    struct bytes data_center, rack, data_node;
    enum collection_role role; /* every replica of a new volume needs a server that supports it; the functions below ignore this */
};

static inline bool placement_filter_empty(const struct placement_filter *f)
{
    return f->data_center.n == 0 && f->rack.n == 0 && f->data_node.n == 0;
}

static inline bool placement_filter_match(const struct placement_filter *f, const struct data_node *n)
{
    return (f->data_center.n == 0 || bytes_eq(f->data_center, bytes_str(n->data_center))) &&
           (f->rack.n == 0 || bytes_eq(f->rack, bytes_str(n->rack))) &&
           (f->data_node.n == 0 || bytes_eq(f->data_node, bytes_str(n->url)) || bytes_eq(f->data_node, bytes_str(n->id)));
}

#endif
