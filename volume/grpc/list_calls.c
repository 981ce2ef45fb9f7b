/* Serves the call behind `dfs ls`: net/pb/files.proto. */
#include <stdlib.h>

#include "needle/err.h"
#include "net/pb/files.pb-c.h"
#include "volume/base/budget.h"
#include "volume/engine/replica/file_listing.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"

#define PAGE_FILES 512u
#define KEYS_PER_SCAN (1u << 19)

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

/* The response contains cookies, so the allowlist applies as it does to a call that reads needles. */
const struct rpc_method list_calls[] = {
    {"/dfs_pb.Files/List", PERM_ADMIN_ALLOWLISTED, RPC_LOOKS, RPC_ON_THREAD, &dfs_pb__file_list_request__descriptor, run_list, 0},
    {0},
};
