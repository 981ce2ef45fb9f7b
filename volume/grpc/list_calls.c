/* Serves the calls of net/pb/files.proto, for `dfs ls` and for mirrors. */
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/pb/files.pb-c.h"
#include "net/sys/clock.h"
#include "volume/base/budget.h"
#include "volume/engine/replica/file_listing.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"

#define PAGE_FILES 512u
#define KEYS_PER_SCAN (1u << 19)
#define UNREADABLE    (VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_MOVING)

struct page {
    size_t count;
    DfsPb__ListedFile *pointers[PAGE_FILES];
    struct page_file {
        DfsPb__ListedFile message;
        uint8_t name[NEEDLE_NAME_MAX], mime[NEEDLE_MIME_MAX];
    } files[PAGE_FILES];
};

static ProtobufCBinaryData copy_text(uint8_t *to, struct bytes text)
{
    if (text.n > 0)
        memcpy(to, text.p, text.n);
    return (ProtobufCBinaryData){text.n, to};
}

static void add_file(void *arg, const struct needle *n, uint64_t written_ns)
{
    struct page *page = arg;
    struct page_file *f = &page->files[page->count];
    DfsPb__ListedFile *m = page->pointers[page->count++] = &f->message;

    dfs_pb__listed_file__init(m);
    m->key = n->key;
    m->cookie = n->cookie;
    m->size = n->data_bytes;
    m->written_ns = written_ns;
    m->modified_s = n->last_modified_s;
    m->name = copy_text(f->name, n->name);
    m->mime = copy_text(f->mime, n->mime);
    m->ttl = ttl_to_u32(n->ttl);
    m->is_manifest = (n->flags & NEEDLE_CHUNK_MANIFEST) != 0;
    m->is_compressed = (n->flags & NEEDLE_COMPRESSED) != 0;
}

/* Fills in the next page. The replica is checked for each one, because it may become stale during a long listing. */
static int read_page(struct rpc *c, struct file_listing *l, struct page *page, DfsPb__FileListPage *m)
{
    struct volume_info info;
    uint32_t generation;
    int rc = access_whole(c, l->volume_id, &generation);

    if (rc != 0)
        return rc;
    if (!store_volume_info(l->store, l->volume_id, &info))
        return DFS_ENOVOLUME;
    if (info.role != COLLECTION_USER) {
        m->end = DFS_PB__FILE_LIST_PAGE__END__OF_GATEWAYS;
        return 0;
    }
    page->count = 0;
    rc = file_listing_step(l, PAGE_FILES, add_file, page);
    if (rc == DFS_ECORRUPT)
        m->end = DFS_PB__FILE_LIST_PAGE__END__UNREADABLE;
    else if (rc != 0)
        return rc;
    else if (l->is_complete)
        m->end = DFS_PB__FILE_LIST_PAGE__END__COMPLETE;
    m->files = page->pointers;
    m->n_files = page->count;
    m->next_key = l->next_key;
    return budget_spend(deps_of(c)->budget, info.location_index, BUDGET_VACUUM, l->disk_bytes);
}

static int run_list(struct rpc *c)
{
    const DfsPb__FileListRequest *q = c->request;
    struct file_listing l = {.store = deps_of(c)->store, .volume_id = q->volume_id, .since_ns = q->since_ns,
                             .until_ns = q->until_ns, .keys_max = KEYS_PER_SCAN, .next_key = q->from_key};
    DfsPb__FileListPage m = DFS_PB__FILE_LIST_PAGE__INIT;
    struct page *page = malloc(sizeof *page);
    int rc = page != NULL ? 0 : DFS_ENOMEM;

    while (rc == 0 && m.end == DFS_PB__FILE_LIST_PAGE__END__MORE) {
        dfs_pb__file_list_page__init(&m);
        rc = read_page(c, &l, page, &m);
        if (rc == 0)
            rc = rpc_send(c, &m.base);
    }
    file_listing_release(&l);
    free(page);
    return access_failed(c, q->volume_id, rc);
}

static uint64_t etag_of(const struct volume_info *v)
{
    const uint64_t parts[] = {v->dat_bytes,
                              v->last_append_ns,
                              v->compact_revision,
                              v->shard_set,
                              v->live_count,
                              v->file_bytes,
                              replica_placement_to_byte(v->placement),
                              v->no_write & (VOLUME_MARKED | VOLUME_MARKED_PUTS)};
    uint64_t etag = 0;

    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        etag = (etag ^ parts[i]) * UINT64_C(0x9e3779b97f4a7c15);
        etag ^= etag >> 32;
    }
    return max_u64(etag >> 1, 1);
}

/* A replica must be current before its figures are read.  Otherwise they might be those of a backfill that has ended since. */
static int run_etags(struct rpc *c)
{
    DfsPb__EtagsResponse m = DFS_PB__ETAGS_RESPONSE__INIT;
    struct volume_info *all = NULL;
    uint32_t count = 0;
    int rc = store_snapshot(deps_of(c)->store, &all, &count);

    m.volume_ids = calloc(count + 1, sizeof *m.volume_ids);
    m.etags = calloc(count + 1, sizeof *m.etags);
    if (rc == 0 && (m.volume_ids == NULL || m.etags == NULL))
        rc = DFS_ENOMEM;
    for (uint32_t i = 0; i < count && rc == 0; i++) {
        struct volume_info now;

        if (access_is_current(c, all[i].id) && store_volume_info(deps_of(c)->store, all[i].id, &now) &&
            (now.no_write & UNREADABLE) == 0) {
            m.volume_ids[m.n_volume_ids++] = now.id;
            m.etags[m.n_etags++] = etag_of(&now);
        }
    }
    m.now_s = clock_wall_s();
    if (rc == 0)
        rc = rpc_send(c, &m.base);
    free(m.volume_ids);
    free(m.etags);
    free(all);
    return rc;
}

/* The response of List contains cookies, so the allowlist applies as it does to a call that reads needles. */
const struct rpc_method list_calls[] = {
    {"/dfs_pb.Files/List", PERM_ADMIN, RPC_LOOKS, RPC_ON_THREAD, &dfs_pb__file_list_request__descriptor, run_list, 0},
    {"/dfs_pb.Files/Stamps", PERM_ADMIN, RPC_LOOKS, RPC_ON_THREAD, &dfs_pb__etags_request__descriptor, run_etags, 0},
    {0},
};
