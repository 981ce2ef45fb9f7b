/* One volume server's slots, volumes, gRPC channel and allocation backoff. */
#include "master/topology/data_node.h"

#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/backoff.h"

/* Only another allocation shows that a server which responds to pings has recovered, and assigns may be failing until then. */
#define REACHABLE_BACKOFF_MAX_MS 8000u

int data_node_new(const struct addr *addr, struct data_node **out)
{
    struct data_node *n = calloc(1, sizeof *n);

    if (n == NULL)
        return DFS_ENOMEM;
    n->addr = *addr;
    addr_format(addr, n->url);
    *out = n;
    return 0;
}

void data_node_hang_up(struct data_node *n)
{
    struct grpc_channel *ch = n->channel;

    n->channel = NULL; /* the end of a call may start another one */
    grpc_channel_free(ch);
}

void data_node_close(struct data_node *n)
{
    n->closed = true;
    data_node_hang_up(n);
}

void data_node_free(struct data_node *n)
{
    if (n == NULL)
        return;
    data_node_close(n);
    free(n->health);
    id_table_release(&n->former_replicas);
    free(n->unnamed);
    rejected_replicas_clear(&n->rejected);
    free(n->uuids);
    free(n->disks);
    free(n->legacy_shards);
    tdestroy(n->legacy_names, free);
    free(n->volumes);
    free(n);
}

bool data_node_is_rejected(const struct data_node *n, uint64_t now_ms)
{
    return n->rejection[0] != '\0' && now_ms - n->rejected_ms < DATA_NODE_REJECTION_MS;
}

bool data_node_is_avoided(const struct data_node *n, uint8_t disk_type)
{
    return n->avoided != NULL && !(disk_type == DISK_TYPE_JOURNAL && n->is_journal_dir_exempt);
}

bool data_node_takes_data_on(const struct data_node *n, uint8_t disk_type)
{
    return n->up && !n->maintenance && !n->draining && !data_node_is_avoided(n, disk_type);
}

bool data_node_takes_data(const struct data_node *n)
{
    return data_node_takes_data_on(n, DISK_TYPE_ANY);
}

struct node_disks data_node_disks(const struct data_node *n, uint8_t disk_type)
{
    struct node_disks d = {n->max_volumes,      n->volume_count,    n->pending_volumes,
                           n->disk_total_bytes, n->disk_free_bytes, n->stored_bytes, n->weight_bytes};
    const struct node_disks *journal = &n->by_type[DISK_TYPE_JOURNAL];

    d.volume_count -= journal->volume_count;
    d.pending_volumes -= journal->pending_volumes;
    d.stored_bytes -= journal->stored_bytes;
    d.weight_bytes -= journal->weight_bytes;
    if (disk_type != DISK_TYPE_HDD)
        return disk_type == DISK_TYPE_ANY ? d : n->by_type[disk_type];
    for (const struct node_disks *other = &n->by_type[1]; other <= &n->by_type[n->last_type]; other++) {
        d.max_volumes -= other->max_volumes;
        d.volume_count -= other->volume_count;
        d.pending_volumes -= other->pending_volumes;
        d.total_bytes -= other->total_bytes;
        d.free_bytes -= other->free_bytes;
        d.stored_bytes -= other->stored_bytes;
        d.weight_bytes -= other->weight_bytes;
    }
    return d;
}

struct node_disks *data_node_share(struct data_node *n, uint8_t disk_type)
{
    CHECK(disk_type < DISK_TYPES_MAX);
    if (disk_type > n->last_type && disk_type != DISK_TYPE_JOURNAL)
        n->last_type = disk_type;
    return &n->by_type[disk_type];
}

uint64_t data_node_free_slots_on(const struct data_node *n, uint8_t disk_type)
{
    struct node_disks d = data_node_disks(n, disk_type);
    uint64_t used = d.volume_count + d.pending_volumes + (disk_type != DISK_TYPE_JOURNAL ? n->ec_slots : 0);

    return data_node_takes_data_on(n, disk_type) && d.max_volumes > used ? d.max_volumes - used : 0;
}

uint64_t data_node_free_slots(const struct data_node *n)
{
    return data_node_free_slots_on(n, DISK_TYPE_ANY);
}

uint8_t data_node_pick_disk_type(const struct data_node *n, uint8_t wanted)
{
    uint8_t best = wanted != DISK_TYPE_ANY ? wanted : DISK_TYPE_HDD;

    if (wanted != DISK_TYPE_ANY && data_node_free_slots_on(n, wanted) > 0)
        return wanted;
    for (uint8_t type = 0; type <= n->last_type; type++)
        if (data_node_free_slots_on(n, type) > data_node_free_slots_on(n, best))
            best = type;
    return best;
}

uint64_t data_node_kept_slots(const struct data_node *n, uint8_t disk_type)
{
    uint64_t kept = min_u64(data_node_disks(n, disk_type).max_volumes / 2, DATA_NODE_SLOTS_KEPT);

    return min_u64(data_node_free_slots_on(n, disk_type), kept);
}

void data_node_set_unnamed(struct data_node *n, char *const *collections, size_t count)
{
    size_t bytes = 0;
    char *at;

    free(n->unnamed);
    n->unnamed = NULL;
    n->unnamed_count = 0;
    for (size_t i = 0; i < count; i++)
        bytes += strlen(collections[i]) + 1;
    if (count == 0 || count > UINT32_MAX || (at = malloc(bytes)) == NULL)
        return;
    n->unnamed = at;
    n->unnamed_count = (uint32_t)count;
    for (size_t i = 0; i < count; i++)
        at = stpcpy(at, collections[i]) + 1;
}

bool data_node_may_name(const struct data_node *n, const char *collection)
{
    const char *at = n->unnamed;

    if (!n->loading || at == NULL)
        return n->loading;
    for (uint32_t i = 0; i < n->unnamed_count; i++, at += strlen(at) + 1)
        if (strcmp(at, collection) == 0)
            return true;
    return false;
}

int data_node_channel(struct data_node *n, struct loop *loop, struct grpc_channel **out)
{
    int rc = n->closed ? DFS_ECANCELLED : n->reachable ? 0 : DFS_EUNAVAILABLE;

    if (rc == 0 && n->channel == NULL)
        rc = grpc_channel_new(loop, &n->reach, NULL, NULL, &n->channel);
    if (rc != 0)
        return rc;
    grpc_channel_set_issued_key(n->channel, n->issued_key);
    *out = n->channel;
    return 0;
}

int data_node_leader_channel(struct data_node *n, struct loop *loop, struct grpc_channel **out)
{
    struct fencing_token fencing_token;
    int rc = data_node_channel(n, loop, out);

    if (rc != 0 || n->fencing_token == NULL)
        return rc;
    rc = n->fencing_token(n->token_arg, &fencing_token);
    if (rc == 0)
        grpc_channel_set_fencing_token(*out, &fencing_token);
    return rc;
}

int data_node_call(struct data_node *n, struct loop *loop, const char *path, const ProtobufCMessage *request,
                   const ProtobufCMessageDescriptor *response_type, uint32_t deadline_ms, grpc_unary_cb *done, void *arg)
{
    struct grpc_channel *ch;
    int rc = data_node_leader_channel(n, loop, &ch);

    return rc != 0 ? rc : grpc_unary(ch, path, request, response_type, deadline_ms, done, arg);
}

int data_node_add_volume(struct data_node *n, struct topo_volume *v)
{
    if (!ARRAY_RESERVE(n->volumes, n->volume_cap, n->volume_count + 1))
        return DFS_ENOMEM;
    n->volumes[n->volume_count++] = v;
    return 0;
}

void data_node_remove_volume(struct data_node *n, struct topo_volume *v)
{
    uint32_t i = n->volume_count;

    /* From the end: a server that goes down is emptied from there. */
    do
        CHECK(i > 0);
    while (n->volumes[--i] != v);
    n->volumes[i] = n->volumes[--n->volume_count];
}

void data_node_allocation_sent(struct data_node *n, uint64_t now_ms)
{
    if (n->unanswered++ == 0)
        n->heard_ms = now_ms;
}

void data_node_allocation_answered(struct data_node *n, uint64_t now_ms)
{
    CHECK(n->unanswered > 0);
    n->unanswered--;
    n->heard_ms = now_ms;
}

uint64_t data_node_silence_ms(const struct data_node *n, uint64_t now_ms)
{
    return n->unanswered != 0 && now_ms > n->heard_ms ? now_ms - n->heard_ms : 0;
}

void data_node_allocation_failed(struct data_node *n, uint64_t now_ms, const char *why)
{
    struct backoff policy = {.first_ms = DATA_NODE_BACKOFF_MS, .limit_ms = REACHABLE_BACKOFF_MAX_MS};

    if (n->ping_fails) /* the first ping that succeeds ends the pause */
        policy.limit_ms = DATA_NODE_BACKOFF_MAX_MS;
    snprintf(n->last_error, sizeof n->last_error, "%s", why);
    if (now_ms >= n->backoff_until_ms)
        n->backoff_until_ms = now_ms + backoff_ms(policy, ++n->backoffs);
}

void data_node_allocation_worked(struct data_node *n)
{
    n->backoffs = 0;
    n->backoff_until_ms = 0;
    n->last_error[0] = '\0';
}
