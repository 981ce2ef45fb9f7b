/* Creates a journal: stores its first manifest and root, registers them, and deletes them again if that is rejected. */
#include "gateway/journal/root_ops.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/repeated_call.h"
#include "gateway/journal/writer.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/replica_placement.h"
#include "net/client/delete_batch.h"
#include "net/sys/rand.h"

static int fail(char error[JOURNAL_ERROR_MAX], int rc, const char *why)
{
    snprintf(error, JOURNAL_ERROR_MAX, "%s", why != NULL ? why : dfs_err_text(rc));
    return rc;
}

struct journal_creator {
    struct journal_create *create;
    const struct object_client *client;
    struct repeated_call call;
    struct journal_root root;
    struct writer writer;
    struct writer_put put;
    struct delete_batch rollback;
    int rc; /* why the creation is rolled back */
};

static void free_creator(struct journal_creator *s)
{
    s->create->state = NULL;
    journal_root_release(&s->root);
    free(s);
}

void journal_create_cancel(struct journal_create *create)
{
    struct journal_creator *s = create->state;

    if (s == NULL)
        return;
    create->state = NULL;
    repeated_call_cancel(&s->call);
    writer_put_cancel(&s->put);
    delete_batch_cancel(&s->rollback);
    free_creator(s);
}

static void end_creation(struct journal_creator *s, int rc)
{
    struct journal_create *create = s->create;

    free_creator(s);
    create->done(create, rc);
}

static bool prepare_delete(struct delete_batch *b, uint32_t index, uint32_t, struct object_request *req)
{
    struct journal_creator *s = CONTAINER_OF(b, struct journal_creator, rollback);

    req->is_of_gateway = true;
    req->fid = index == 0 ? s->call.request.reg.root : index == 1 ? s->root.manifest.fid : s->root.dead.v[index - 2].first;
    return req->fid.volume_id != 0;
}

static void on_rolled_back(struct delete_batch *b, int)
{
    struct journal_creator *s = CONTAINER_OF(b, struct journal_creator, rollback);

    if (s->create->state != NULL) /* not cancelled */
        end_creation(s, s->rc);
}

static void roll_back(struct journal_creator *s, int rc, const char *why)
{
    s->rc = fail(s->create->error, rc, why);
    s->rollback =
        (struct delete_batch){.count = 2 + s->root.dead.count, .window = 1, .prepare = prepare_delete, .done = on_rolled_back};
    if (delete_batch_start(s->client, &s->rollback) != DFS_EAGAIN)
        end_creation(s, rc);
}

static void on_created(struct repeated_call *c, int rc)
{
    struct journal_creator *s = CONTAINER_OF(c, struct journal_creator, call);

    /* A rejection of a later attempt says nothing about an earlier one, unless another journal has the name. */
    s->create->may_exist = rc != 0 && rc != DFS_EEXIST && (repeated_call_is_unanswered(rc) || c->failures > 0);
    if (rc == 0)
        end_creation(s, 0);
    else if (s->create->may_exist)
        end_creation(s, fail(s->create->error, rc, c->error));
    else
        roll_back(s, rc, c->error);
}

static void on_root_stored(struct writer_put *p, int rc)
{
    struct journal_creator *s = CONTAINER_OF(p, struct journal_creator, put);
    struct journal_register *reg = &s->call.request.reg;

    if (rc != 0) {
        roll_back(s, rc, s->writer.trouble);
        return;
    }
    *reg = (struct journal_register){.id = s->root.id, .kind = s->root.kind, .root = p->fid, .usage = s->root.usage};
    memcpy(reg->name, s->root.name, sizeof reg->name);
    memcpy(reg->collection, s->root.collection, sizeof reg->collection);
    s->call.request.op = REGISTER_CREATE;
    s->call.done = on_created;
    repeated_call_start(s->client, &s->call, 0);
}

static void on_manifest_stored(struct writer_put *p, int rc)
{
    struct journal_creator *s = CONTAINER_OF(p, struct journal_creator, put);

    if (rc != 0) {
        roll_back(s, rc, s->writer.trouble);
        return;
    }
    s->root.manifest = (struct journal_needle){.fid = p->fid, .bytes = (uint32_t)s->create->manifest.n, .born = s->root.checkpoint};
    rc = journal_root_encode(&s->root, &p->needle);
    if (rc != 0) {
        roll_back(s, rc, NULL);
        return;
    }
    p->is_data = false;
    p->done = on_root_stored;
    writer_put_start(&s->writer, p);
}

/* The root lists the failed attempts of the manifest.  Its own, and any for which memory is short, stay behind. */
static void on_abandoned(struct writer_put *p, const struct fid *fid)
{
    struct journal_creator *s = CONTAINER_OF(p, struct journal_creator, put);

    (void)dead_runs_add(&s->root.dead, &(struct dead_run){.first = *fid, .count = 1, .is_doubtful = true});
}

static void on_enabled(struct repeated_call *c, int rc)
{
    struct journal_creator *s = CONTAINER_OF(c, struct journal_creator, call);
    struct bytes manifest = s->create->manifest;
    char *needle = rc == 0 ? malloc(JOURNAL_HEADER_BYTES + manifest.n) : NULL;

    if (needle == NULL) {
        end_creation(s, rc != 0 ? fail(s->create->error, rc, c->error) : fail(s->create->error, DFS_ENOMEM, NULL));
        return;
    }
    journal_header_encode(&(struct journal_header){.kind = JOURNAL_MANIFEST, .journal_id = s->root.id}, &manifest, 1, needle);
    memcpy(needle + JOURNAL_HEADER_BYTES, manifest.p, manifest.n);
    if (journal_kind_is_map(s->root.kind))
        memcpy(s->root.content_collection, JOURNAL_CONTENT_COLLECTION(c->response.collections, s->root.kind), JOURNAL_NAME_MAX);
    s->writer = (struct writer){.client = s->client, .collections = c->response.collections};
    s->writer.is_partition = journal_kind_is_map(s->root.kind);
    writer_use_collection(&s->writer, s->root.collection);
    memcpy(s->writer.replication, s->root.replication, sizeof s->writer.replication);
    s->put = (struct writer_put){
        .needle = bytes_of(needle, JOURNAL_HEADER_BYTES + manifest.n),
        .is_data = true,
        .avoids_reserve = !s->create->may_use_reserve,
        .fails_if_denied = true,
        .fails_without_servers = true,
        .patience_ms = s->client->timeout_ms,
        .abandoned = on_abandoned,
        .done = on_manifest_stored,
    };
    writer_put_start(&s->writer, &s->put);
}

static bool is_name(const char *text)
{
    return text != NULL && text[0] != '\0' && strlen(text) < JOURNAL_NAME_MAX;
}

int journal_create_start(const struct object_client *c, struct journal_create *create)
{
    struct bytes replication = bytes_str(create->replication);
    struct replica_placement placement;

    if (!is_name(create->name) || (create->parent_id != 0 && !is_name(create->parent_pin)))
        return fail(create->error, DFS_EINVAL, "the name is empty or too long");
    if (replica_placement_parse(replication, &placement) != 0)
        return fail(create->error, DFS_EINVAL, "the replication must be three digits, such as 001");
    CHECK(create->manifest.n > 0 && create->manifest.n <= JOURNAL_BLOB_MAX);
    struct journal_creator *s = calloc(1, sizeof *s);
    if (s == NULL)
        return fail(create->error, DFS_ENOMEM, NULL);
    while (create->id == 0)
        create->id = rand_u64();
    create->state = s;
    s->create = create;
    s->client = c;
    s->root = (struct journal_root){
        .id = create->id, .kind = create->kind, .parent_id = create->parent_id, .usage = create->usage, .checkpoint = 1};
    snprintf(s->root.name, sizeof s->root.name, "%s", create->name);
    snprintf(s->root.parent_pin, sizeof s->root.parent_pin, "%s", create->parent_id != 0 ? create->parent_pin : "");
    if (create->kind == JOURNAL_KIND_DISK && create->collection != NULL && collection_is_derived(create->collection))
        snprintf(s->root.collection, sizeof s->root.collection, "%s", create->collection);
    if (replication.n > 0)
        replica_placement_format(placement, s->root.replication);
    s->call.request.op = REGISTER_ENABLE;
    s->call.request.reg.kind = create->kind;
    s->call.patience_ms = c->timeout_ms;
    s->call.done = on_enabled;
    repeated_call_start(c, &s->call, 0);
    return 0;
}
