/* Encodes and decodes the messages of /journal.  One table per struct lists its fields for both directions and both formats. */
#include "net/cluster/journal_message.h"

#include <jansson.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/text/ascii.h"
#include "net/text/fields.h"
#include "net/text/number_text.h"

#define FIELD_NAME_MAX 48u

/* A user may choose any quota.  It is lowered to the maximum, because a decoder would reject the whole renewal. */
#define FIELD(owner, member, name, type)                                                                                           \
    FIELD_OF(owner, member, name, type, .max = FIELD_##type == FIELD_U64 ? JOURNAL_NUMBER_END - 1 : 0)
#define USAGE_FIELDS(owner)                                                                                                        \
    FIELD(owner, usage.size_bytes, "sizeBytes", U64), FIELD(owner, usage.live_bytes, "liveBytes", U64),                            \
        FIELD(owner, usage.stored_bytes, "storedBytes", U64), FIELD(owner, usage.pinned_bytes, "pinnedBytes", U64),                \
        FIELD(owner, usage.pins, "pins", U32)

static_assert(sizeof(enum journal_kind) == sizeof(uint32_t) && sizeof(enum journal_request_kind) == sizeof(uint32_t),
               "the kinds are stored as FIELD_U32");
static_assert(sizeof(enum attachment_event) == sizeof(uint32_t), "an event is stored as FIELD_U32");

static const struct field register_fields[] = {
    FIELD(journal_register, id, "id", ID),
    FIELD(journal_register, name, "name", NAME),
    FIELD(journal_register, kind, "kind", U32),
    FIELD(journal_register, epoch, "epoch", U64),
    FIELD(journal_register, holder, "holder", ID),
    FIELD(journal_register, address, "address", TEXT),
    FIELD(journal_register, lease_ms, "leaseMs", U32),
    FIELD(journal_register, version, "version", U64),
    FIELD(journal_register, root, "root", FID),
    USAGE_FIELDS(journal_register),
    FIELD(journal_register, limit.bytes_per_s, "rateBytes", U64),
    FIELD(journal_register, limit.iops, "iops", U64),
    FIELD(journal_register, collection, "dataCollection", NAME),
    FIELD(journal_register, earlier_collections, "earlierCollections", NAME),
    {0},
};

/* Only the register of a journal with snapshot plans has these. */
static const struct field plan_fields[] = {
    FIELD(plan_summary, count, "count", U32),
    FIELD(plan_summary, obstacle, "obstacle", U32),
    FIELD(plan_summary, due_s, "due", U64),
    FIELD(plan_summary, from_s, "from", U64),
    FIELD(plan_summary, review_s, "review", U64),
    FIELD(plan_summary, drops_when_full, "dropsWhenFull", FLAG),
    FIELD(plan_summary, first, "first", TEXT),
    {0},
};

/* Only responses have these two. */
static const struct field attachment_fields[] = {
    FIELD(attachment, serial, "serial", U64),
    FIELD(attachment, gateway.id, "gatewayId", ID),
    FIELD(attachment, gateway.text, "gateway", TEXT),
    FIELD(attachment, gateway.connection, "connection", U64),
    FIELD(attachment, gateway.can_move, "canMove", FLAG),
    FIELD(attachment, is_released, "released", FLAG),
    FIELD(attachment, target.id, "targetId", ID),
    FIELD(attachment, target.text, "target", TEXT),
    FIELD(attachment, target.connection, "targetConnection", U64),
    FIELD(attachment, target.can_move, "targetCanMove", FLAG),
    FIELD(attachment, is_admitted, "admitted", FLAG),
    FIELD(attachment, has_arrived, "arrived", FLAG),
    {0},
};

static const struct field fence_fields[] = {
    FIELD(attachment_fence, gateway.id, "gatewayId", ID),
    FIELD(attachment_fence, gateway.text, "gateway", TEXT),
    FIELD(attachment_fence, disk_name_crc, "nameCrc", U32),
    FIELD(attachment_fence, is_only_for_id, "onlyForId", FLAG),
    FIELD(attachment_fence, ends_with_clients, "endsWithClients", FLAG),
    {0},
};

static const struct field report_fields[] = {
    USAGE_FIELDS(journal_report),
    FIELD(journal_report, clients, "clients", U32),
    FIELD(journal_report, waiting_ms, "waitingMs", U64),
    FIELD(journal_report, waiting, "waiting", TEXT),
    FIELD(journal_report, writer, "writer", TEXT),
    FIELD(journal_report, second_writer, "secondWriter", TEXT),
    FIELD(journal_report, admits_successor, "admitsSuccessor", FLAG),
    FIELD(journal_report, has_mirror_pin, "mirrorPin", FLAG),
    FIELD(journal_report, common.partitions, "partitions", U32),
    FIELD(journal_report, common.gateways, "gateways", U32),
    FIELD(journal_report, common.too_old_gateways, "tooOldGateways", TEXT),
    FIELD(journal_report, release, "release", TEXT),
    FIELD(journal_report, is_on_ssd, "onSsd", FLAG),
    FIELD(journal_report, has_left_ssd, "leftSsd", FLAG),
    FIELD(journal_report, awaited_volume, "awaitedVolume", U32),
    FIELD(journal_report, purge_checkpoint, "purgeCheckpoint", U64),
    FIELD(journal_report, s3.endpoint, "endpoint", TEXT),
    FIELD(journal_report, common.overdue_ms, "overdueMs", U64),
    FIELD(journal_report, common.is_freeing, "freeing", FLAG),
    FIELD(journal_report, common.unreadable_tables, "unreadableTables", U32),
    FIELD(journal_report, common.index_percent, "indexPercent", U32),
    FIELD(journal_report, s3.is_counted, "counted", FLAG),
    FIELD(journal_report, s3.totals.buckets, "buckets", U64),
    FIELD(journal_report, s3.totals.objects, "objects", U64),
    FIELD(journal_report, s3.totals.bytes, "objectBytes", U64),
    FIELD(journal_report, s3.totals.trash_objects, "trashObjects", U64),
    FIELD(journal_report, s3.totals.trash_bytes, "trashBytes", U64),
    FIELD(journal_report, s3.totals.old_objects, "oldObjects", U64),
    FIELD(journal_report, s3.totals.old_bytes, "oldBytes", U64),
    FIELD(journal_report, s3.totals.upload_bytes, "uploadBytes", U64),
    FIELD(journal_report, s3.totals.lock_bytes, "lockBytes", U64),
    FIELD(journal_report, s3.totals.full_buckets, "fullBuckets", U64),
    FIELD(journal_report, s3.totals.full_bucket, "fullBucket", TEXT),
    FIELD(journal_report, s3.totals.upload_bucket, "uploadBucket", TEXT),
    FIELD(journal_report, s3.totals.upload_bucket_bytes, "uploadBucketBytes", U64),
    FIELD(journal_report, s3.invalid_policies.count, "invalidPolicies", U64),
    FIELD(journal_report, s3.invalid_policies.bucket, "invalidPolicyBucket", TEXT),
    FIELD(journal_report, s3.broken_bindings.count, "brokenBindings", U32),
    FIELD(journal_report, s3.broken_bindings.fault, "bindingFault", U32),
    FIELD(journal_report, s3.broken_bindings.undo_since_s, "bindingUndoSince", U64),
    FIELD(journal_report, s3.broken_bindings.bucket, "bindingBucket", TEXT),
    FIELD(journal_report, s3.broken_bindings.files, "bindingFiles", TEXT),
    FIELD(journal_report, s3.unprovisioned, "unprovisioned", TEXT),
    FIELD(journal_report, s3.queues.count, "queues", U32),
    FIELD(journal_report, s3.queues.total.length, "queuedEvents", U64),
    FIELD(journal_report, s3.queues.total.lag_ms, "eventLagMs", U64),
    FIELD(journal_report, s3.queues.total.rejected, "rejectedEvents", U64),
    FIELD(journal_report, s3.queues.total.lost, "lostEvents", U64),
    FIELD(journal_report, fs.is_counted, "fsCounted", FLAG),
    FIELD(journal_report, fs.is_removed, "fsRemoved", FLAG),
    FIELD(journal_report, fs.name, "fsName", TEXT),
    FIELD(journal_report, fs.collection, "fsCollection", TEXT),
    FIELD(journal_report, fs.bytes, "fsBytes", U64),
    FIELD(journal_report, fs.files, "fsFiles", U64),
    FIELD(journal_report, fs.quota_bytes, "fsQuotaBytes", U64),
    FIELD(journal_report, fs.quota_files, "fsQuotaFiles", U64),
    FIELD(journal_report, fs.trash_bytes, "fsTrashBytes", U64),
    FIELD(journal_report, fs.trash_files, "fsTrashFiles", U64),
    FIELD(journal_report, fs.subvolumes, "fsSubvolumes", U64),
    FIELD(journal_report, fs.full_subvolumes, "fsFullSubvolumes", U64),
    FIELD(journal_report, fs.pins.snapshots, "fsSnapshots", U32),
    FIELD(journal_report, fs.pins.claims, "fsClaims", U32),
    FIELD(journal_report, fs.pins.clones, "fsClones", U32),
    FIELD(journal_report, fs.mounts, "fsMounts", U32),
    FIELD(journal_report, fs.lost_partition, "fsLostPartition", U32),
    {0},
};

/* Only in requests, after "report.queueN.". */
static const struct field queue_fields[] = {
    FIELD(s3_queue, bucket, "bucket", TEXT),
    FIELD(s3_queue, target, "target", TEXT),
    FIELD(s3_queue, error, "error", TEXT),
    FIELD(s3_queue, length, "length", U64),
    FIELD(s3_queue, lag_ms, "lagMs", U64),
    FIELD(s3_queue, rejected, "rejected", U64),
    FIELD(s3_queue, lost, "lost", U64),
    FIELD(s3_queue, unreported, "unreported", U64),
    {0},
};

/* Only in requests, after "report.bucketN.". */
static const struct field bucket_fields[] = {
    FIELD(s3_bucket_usage, name, "name", TEXT),
    FIELD(s3_bucket_usage, objects, "objects", U64),
    FIELD(s3_bucket_usage, bytes, "bytes", U64),
    FIELD(s3_bucket_usage, trash_bytes, "trashBytes", U64),
    FIELD(s3_bucket_usage, is_deleted, "deleted", FLAG),
    FIELD(s3_bucket_usage, quota_bytes, "quotaBytes", U64),
    FIELD(s3_bucket_usage, collection, "collection", TEXT),
    {0},
};

/* Only in requests, after "report.subvolumeN.". */
static const struct field subvolume_fields[] = {
    FIELD(subvolume_usage, name, "name", TEXT),
    FIELD(subvolume_usage, collection, "collection", TEXT),
    FIELD(subvolume_usage, bytes, "bytes", U64),
    FIELD(subvolume_usage, files, "files", U64),
    FIELD(subvolume_usage, quota_bytes, "quotaBytes", U64),
    FIELD(subvolume_usage, quota_files, "quotaFiles", U64),
    {0},
};

static const struct field tool_request_fields[] = {
    FIELD(journal_request, kind, "kind", U32),
    FIELD(journal_request, name, "name", NAME),
    FIELD(journal_request, source, "source", NAME),
    FIELD(journal_request, value, "value", ID),
    {0},
};

/* In requests they follow "key.". */
static const struct field key_fields[] = {
    FIELD(disk_key, id, "id", ID),
    FIELD(disk_key, disks, "disks", NAME),
    FIELD(disk_key, is_read_only, "readOnly", FLAG),
    FIELD(disk_key, created_s, "created", U64),
    FIELD(disk_key, secret, "secret", NAME),
    {0},
};

static const struct field collection_fields[] = {
    FIELD(journal_collections, log, "log", NAME),
    FIELD(journal_collections, data, "data", NAME),
    FIELD(journal_collections, s3, "s3", NAME),
    FIELD(journal_collections, fs, "fs", NAME),
    {0},
};

static const struct field request_fields[] = {
    FIELD(journal_message, force, "force", FLAG),
    FIELD(journal_message, release, "release", FLAG),
    FIELD(journal_message, drop_name, "dropName", FLAG),
    FIELD(journal_message, is_poll, "poll", FLAG),
    FIELD(journal_message, wanted_bytes, "wantedBytes", U64),
    FIELD(journal_message, collection, "collection", NAME),
    FIELD(journal_message, keeps_rate, "keepRate", FLAG),
    FIELD(journal_message, keeps_iops, "keepIops", FLAG),
    FIELD(journal_message, attachment, "attachment", U32),
    FIELD(journal_message, reg.attachment.serial, "serial", U64),
    FIELD(journal_message, gateway.id, "gatewayId", ID),
    FIELD(journal_message, gateway.text, "gateway", TEXT),
    FIELD(journal_message, gateway.connection, "connection", U64),
    FIELD(journal_message, gateway.can_move, "canMove", FLAG),
    FIELD(journal_message, keys_version, "keysVersion", ID),
    {0},
};

static const struct field response_fields[] = {
    FIELD(journal_message, error, "error", TEXT),
    FIELD(journal_message, lease_left_ms, "leaseLeftMs", U64),
    FIELD(journal_message, space.room_bytes, "roomBytes", U64),
    FIELD(journal_message, space.capacity_bytes, "capacityBytes", U64),
    FIELD(journal_message, space.smallest_disk_bytes, "smallestDiskBytes", U64),
    FIELD(journal_message, space.has_journal_dirs, "journalDirs", FLAG),
    FIELD(journal_message, space.is_stop_over, "stopOver", FLAG),
    FIELD(journal_message, space.expects_servers, "expectsServers", FLAG),
    FIELD(journal_message, excluded_gateways, "excludedGateways", TEXT),
    FIELD(journal_message, excluded_servers, "excludedServers", TEXT),
    FIELD(journal_message, id_recall, "idRecall", U64),
    FIELD(journal_message, keys_version, "keysVersion", ID),
    FIELD(journal_message, nbd_gateways, "nbdGateways", TEXT),
    {0},
};

static const struct field room_fields[] = {
    FIELD(collection_room, free_bytes, "freeBytes", U64),
    FIELD(collection_room, room_bytes, "roomBytes", U64),
    FIELD(collection_room, usable_bytes, "usableBytes", U64),
    FIELD(collection_room, cleaning_bytes, "cleaningBytes", U64),
    FIELD(collection_room, awaited_bytes, "awaitedBytes", U64),
    FIELD(collection_room, capacity_bytes, "capacityBytes", U64),
    FIELD(collection_room, smallest_disk_bytes, "smallestDiskBytes", U64),
    {0},
};

static const struct field named_room_fields[] = {
    FIELD(named_room, collection, "collection", NAME),
    {0},
};

static const char *const op_names[] = {
    [REGISTER_ENABLE] = "enable",
    [REGISTER_GET] = "get",
    [REGISTER_LIST] = "list",
    [REGISTER_CREATE] = "create",
    [REGISTER_TAKE] = "take",
    [REGISTER_RENEW] = "renew",
    [REGISTER_COMMIT] = "commit",
    [REGISTER_REMOVE] = "remove",
    [REGISTER_REQUEST] = "request",
    [REGISTER_ATTACH] = "attach",
    [REGISTER_ANNOUNCE] = "announce",
    [REGISTER_REBUILD_BEGIN] = "rebuildBegin",
    [REGISTER_REBUILD_PUT] = "rebuildPut",
    [REGISTER_REBUILD_END] = "rebuildEnd",
    [REGISTER_RENAME] = "rename",
    [REGISTER_LIMIT] = "limit",
    [REGISTER_RECLAIM] = "reclaim",
    [REGISTER_CHOOSE] = "choose",
    [REGISTER_ADD_KEY] = "addKey",
    [REGISTER_REMOVE_KEY] = "removeKey",
    [REGISTER_LIST_KEYS] = "listKeys",
    [REGISTER_PLAN] = "plan",
};

/* The last row stands for every other code and word. */
static const struct {
    int rc;
    const char *word;
} results[] = {
    {0, "ok"},
    {DFS_EINVAL, "invalid"},
    {DFS_ENOTFOUND, "unknown"},
    {DFS_EEXIST, "exists"},
    {DFS_ETOOBIG, "limit"},
    {DFS_EBUSY, "held"},
    {DFS_ESTALE, "changed"},
    {DFS_EDENIED, "attachment"},
    {DFS_ELOADING, "rebuild"},
    {DFS_EUNSUPPORTED, "upgrade"},
    {DFS_EUNAVAILABLE, "leader"},
};

const char *journal_result_word(int rc)
{
    size_t i = 0;

    while (i < ARRAY_LEN(results) - 1 && results[i].rc != rc)
        i++;
    return results[i].word;
}

static int result_of_word(const char *word)
{
    size_t i = 0;

    while (i < ARRAY_LEN(results) - 1 && strcmp(results[i].word, word) != 0)
        i++;
    return results[i].rc;
}

/* ---- requests ---- */

static void put_form(struct text_buffer *out, const char *prefix, const struct field *fields, const void *owner)
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        char buffer[FID_TEXT_MAX], escape[3];
        const char *text = field_format(f, owner, buffer);

        if (text[0] != '\0')
            text_printf(out, "&%s%s=", prefix, f->name);
        for (; *text != '\0'; text++) {
            ascii_put_percent(escape, *text);
            text_append(out, ascii_is_alnum(*text) ? bytes_of(text, 1) : bytes_of(escape, sizeof escape));
        }
    }
}

static const char *entry_prefix(const char *list, uint32_t index, char out[FIELD_NAME_MAX])
{
    snprintf(out, FIELD_NAME_MAX, "%s%u.", list, index);
    return out;
}

void journal_request_encode(const struct journal_message *m, struct text_buffer *out)
{
    char prefix[FIELD_NAME_MAX];

    CHECK((size_t)m->op < ARRAY_LEN(op_names));
    text_printf(out, "op=%s", op_names[m->op]);
    put_form(out, "", request_fields, m);
    put_form(out, "", register_fields, &m->reg);
    put_form(out, "plans.", plan_fields, &m->reg.plans);
    put_form(out, "report.", report_fields, &m->report);
    for (uint32_t i = 0; i < m->report.s3.queues.listed; i++)
        put_form(out, entry_prefix("report.queue", i, prefix), queue_fields, &m->report.s3.queues.list[i]);
    for (uint32_t i = 0; i < m->report.s3.largest.listed; i++)
        put_form(out, entry_prefix("report.bucket", i, prefix), bucket_fields, &m->report.s3.largest.list[i]);
    for (uint32_t i = 0; i < m->report.subvolumes.listed; i++)
        put_form(out, entry_prefix("report.subvolume", i, prefix), subvolume_fields, &m->report.subvolumes.list[i]);
    for (uint32_t i = 0; i < m->rooms.count; i++)
        put_form(out, entry_prefix("room", i, prefix), named_room_fields, &m->rooms.list[i]);
    put_form(out, "request.", tool_request_fields, &m->requests[0]);
    put_form(out, "key.", key_fields, &m->key);
    put_form(out, "collections.", collection_fields, &m->collections);
}

static bool get_form(const struct http_params *form, const char *prefix, const struct field *fields, void *owner,
                     char error[REGISTER_ERROR_MAX])
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        char name[FIELD_NAME_MAX];

        snprintf(name, sizeof name, "%s%s", prefix, f->name);
        if (!field_parse(f, http_params_get(form, name), owner)) {
            snprintf(error, REGISTER_ERROR_MAX, "the parameter %s has an invalid value", name);
            return false;
        }
    }
    return true;
}

static bool get_queues(const struct http_params *form, struct s3_queues *out, char error[REGISTER_ERROR_MAX])
{
    char prefix[FIELD_NAME_MAX];

    for (; out->listed < out->count && out->listed < S3_QUEUES_LISTED_MAX; out->listed++) {
        if (!get_form(form, entry_prefix("report.queue", out->listed, prefix), queue_fields, &out->list[out->listed], error))
            return false;
        if (out->list[out->listed].target[0] == '\0')
            break;
    }
    return true;
}

/* A list that ends before the first entry without a name.  The name is the first of the fields. */
struct named_list {
    const char *kind;
    const struct field *fields;
    size_t entry_bytes;
    uint32_t entries_max;
};

static const struct named_list bucket_list = {"report.bucket", bucket_fields, sizeof(struct s3_bucket_usage),
                                              S3_BUCKETS_LISTED_MAX};
static const struct named_list subvolume_list = {"report.subvolume", subvolume_fields, sizeof(struct subvolume_usage),
                                                 SUBVOLUMES_LISTED_MAX};
static const struct named_list room_list = {"room", named_room_fields, sizeof(struct named_room), REGISTER_ROOMS_MAX};

/* The entries and the count must be zero before. */
static bool get_named_list(const struct http_params *form, const struct named_list *list, void *entries, uint32_t *count,
                           char error[REGISTER_ERROR_MAX])
{
    char prefix[FIELD_NAME_MAX];

    for (; *count < list->entries_max; (*count)++) {
        char *entry = (char *)entries + *count * list->entry_bytes;

        if (!get_form(form, entry_prefix(list->kind, *count, prefix), list->fields, entry, error))
            return false;
        if (entry[list->fields[0].offset] == '\0') {
            memset(entry, 0, list->entry_bytes);
            break;
        }
    }
    return true;
}

int journal_request_decode(const struct http_params *form, struct journal_message *out)
{
    struct bytes name = http_params_get(form, "op");
    size_t op = 0;

    while (op < ARRAY_LEN(op_names) && !bytes_eq(name, bytes_str(op_names[op])))
        op++;
    *out = (struct journal_message){0};
    if (op == ARRAY_LEN(op_names)) {
        snprintf(out->error, sizeof out->error, "the parameter op does not name a call: see dfs-http(7)");
        return DFS_EINVAL;
    }
    out->op = (enum register_op)op;
    if (!get_form(form, "", request_fields, out, out->error) || !get_form(form, "", register_fields, &out->reg, out->error) ||
        !get_form(form, "plans.", plan_fields, &out->reg.plans, out->error) ||
        !get_form(form, "report.", report_fields, &out->report, out->error) ||
        !get_queues(form, &out->report.s3.queues, out->error) ||
        !get_named_list(form, &bucket_list, out->report.s3.largest.list, &out->report.s3.largest.listed, out->error) ||
        !get_named_list(form, &subvolume_list, out->report.subvolumes.list, &out->report.subvolumes.listed, out->error) ||
        !get_named_list(form, &room_list, out->rooms.list, &out->rooms.count, out->error) ||
        !get_form(form, "request.", tool_request_fields, &out->requests[0], out->error) ||
        !get_form(form, "key.", key_fields, &out->key, out->error) ||
        !get_form(form, "collections.", collection_fields, &out->collections, out->error))
        return DFS_EINVAL;
    out->request_count = out->requests[0].kind != 0;
    return 0;
}

/* ---- responses ---- */

/* Unlike in fields_put(), a flag is a string, and an empty text is left out. */
static void put_members(struct jsonw *w, const struct field *fields, const void *owner)
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        char buffer[FID_TEXT_MAX];
        const char *text = field_format(f, owner, buffer);

        if (f->type == FIELD_U32 || f->type == FIELD_U64) {
            jsonw_key(w, f->name);
            jsonw_raw(w, bytes_str(text[0] != '\0' ? text : "0"));
        } else if (text[0] != '\0') {
            jsonw_put_str(w, f->name, text);
        }
    }
}

/* key is NULL inside an array. */
static void put_object(struct jsonw *w, const char *key, const struct field *fields, const void *owner)
{
    if (key != NULL)
        jsonw_key(w, key);
    jsonw_object(w);
    put_members(w, fields, owner);
    jsonw_object_end(w);
}

static void put_register(struct jsonw *w, const struct journal_register *reg)
{
    const struct attachment *a = &reg->attachment;

    jsonw_object(w);
    put_members(w, register_fields, reg);
    if (reg->plans.count != 0)
        put_object(w, "plans", plan_fields, &reg->plans);
    if (a->serial != 0) {
        put_object(w, "attachment", attachment_fields, a);
        jsonw_put_array(w, "fences");
        for (uint32_t i = 0; i < ATTACHMENT_FENCES_MAX && a->fences[i].gateway.text[0] != '\0'; i++)
            put_object(w, NULL, fence_fields, &a->fences[i]);
        jsonw_array_end(w);
    }
    jsonw_object_end(w);
}

static void put_rooms(struct jsonw *w, const struct named_rooms *rooms)
{
    jsonw_put_array(w, "rooms");
    for (const struct named_room *r = rooms->list; r < rooms->list + rooms->count; r++) {
        jsonw_object(w);
        put_members(w, named_room_fields, r);
        put_members(w, room_fields, &r->room);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static void put_keys(struct jsonw *w, const struct journal_message *m)
{
    jsonw_put_array(w, "keys");
    for (uint32_t i = 0; i < m->key_count; i++)
        put_object(w, NULL, key_fields, &m->keys[i]);
    jsonw_array_end(w);
}

void journal_response_encode(const struct journal_message *m, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_str(w, "result", journal_result_word(m->rc));
    put_members(w, response_fields, m);
    put_object(w, "logRoom", room_fields, &m->space.log);
    put_object(w, "dataRoom", room_fields, &m->space.data);
    put_object(w, "s3Room", room_fields, &m->space.s3);
    put_object(w, "fsRoom", room_fields, &m->space.fs);
    if (m->reg.earlier_collections[0] != '\0')
        put_object(w, "earlierRoom", room_fields, &m->space.earlier);
    if (m->rooms.count > 0)
        put_rooms(w, &m->rooms);
    if (m->key_count > 0)
        put_keys(w, m);
    put_object(w, "collections", collection_fields, &m->collections);
    if (m->reg.id != 0) {
        jsonw_key(w, "register");
        put_register(w, &m->reg);
        put_object(w, "report", report_fields, &m->report);
    }
    jsonw_put_array(w, "requests");
    for (uint32_t i = 0; i < m->request_count; i++)
        put_object(w, NULL, tool_request_fields, &m->requests[i]);
    jsonw_array_end(w);
    jsonw_put_array(w, "registers");
    for (uint32_t i = 0; i < m->page_count; i++)
        put_register(w, &m->page[i]);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

/* Unlike in fields_get(), any field may be missing, and may be a string or an integer.  object may be NULL. */
static bool get_members(const json_t *object, const struct field *fields, void *owner)
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        const json_t *value = json_object_get(object, f->name);
        const char *text = json_string_value(value);
        char number[NUMBER_TEXT_MAX];

        if (json_is_integer(value)) {
            number_text_i64(json_integer_value(value), number);
            text = number;
        }
        if (value != NULL && (text == NULL || !field_parse(f, bytes_str(text), owner)))
            return false;
    }
    return true;
}

static bool get_register(const json_t *object, struct journal_register *out)
{
    const json_t *fences = json_object_get(object, "fences");

    for (uint32_t i = 0; i < ATTACHMENT_FENCES_MAX && i < json_array_size(fences); i++)
        if (!get_members(json_array_get(fences, i), fence_fields, &out->attachment.fences[i]))
            return false;
    return get_members(object, register_fields, out) && get_members(json_object_get(object, "plans"), plan_fields, &out->plans) &&
           get_members(json_object_get(object, "attachment"), attachment_fields, &out->attachment);
}

static bool get_rooms(const json_t *array, struct named_rooms *out)
{
    for (; out->count < json_array_size(array) && out->count < REGISTER_ROOMS_MAX; out->count++) {
        const json_t *object = json_array_get(array, out->count);
        struct named_room *r = &out->list[out->count];

        if (!get_members(object, named_room_fields, r) || !get_members(object, room_fields, &r->room))
            return false;
    }
    return true;
}

static bool get_keys(const json_t *array, struct journal_message *out)
{
    if (json_array_size(array) > (out->keys != NULL ? REGISTER_KEYS_PAGE_MAX : 0))
        return false;
    for (; out->keys != NULL && out->key_count < json_array_size(array); out->key_count++) {
        struct disk_key *key = &out->keys[out->key_count];

        *key = (struct disk_key){0};
        if (!get_members(json_array_get(array, out->key_count), key_fields, key) || !disk_key_is_valid(key))
            return false;
    }
    return true;
}

static bool get_response(const json_t *root, struct journal_message *out)
{
    const json_t *requests = json_object_get(root, "requests"), *page = json_object_get(root, "registers");
    const char *word = json_string_value(json_object_get(root, "result"));

    if (word == NULL || json_array_size(requests) > JOURNAL_REQUESTS_MAX ||
        json_array_size(page) > (out->page != NULL ? REGISTER_PAGE_MAX : 0))
        return false;
    out->rc = result_of_word(word);
    for (; out->request_count < json_array_size(requests); out->request_count++)
        if (!get_members(json_array_get(requests, out->request_count), tool_request_fields, &out->requests[out->request_count]))
            return false;
    for (; out->page != NULL && out->page_count < json_array_size(page); out->page_count++) {
        out->page[out->page_count] = (struct journal_register){0};
        if (!get_register(json_array_get(page, out->page_count), &out->page[out->page_count]))
            return false;
    }
    return get_members(root, response_fields, out) && get_keys(json_object_get(root, "keys"), out) &&
           get_members(json_object_get(root, "logRoom"), room_fields, &out->space.log) &&
           get_members(json_object_get(root, "dataRoom"), room_fields, &out->space.data) &&
           get_members(json_object_get(root, "s3Room"), room_fields, &out->space.s3) &&
           get_members(json_object_get(root, "fsRoom"), room_fields, &out->space.fs) &&
           get_members(json_object_get(root, "earlierRoom"), room_fields, &out->space.earlier) &&
           get_rooms(json_object_get(root, "rooms"), &out->rooms) &&
           get_members(json_object_get(root, "collections"), collection_fields, &out->collections) &&
           get_register(json_object_get(root, "register"), &out->reg) &&
           get_members(json_object_get(root, "report"), report_fields, &out->report);
}

int journal_response_decode(struct bytes json, struct journal_message *out)
{
    json_t *root = json.n != 0 ? json_loadb(json.p, json.n, 0, NULL) : NULL;
    bool valid;

    *out = (struct journal_message){.page = out->page, .keys = out->keys};
    valid = get_response(root, out);
    json_decref(root);
    return valid ? 0 : DFS_EPROTO;
}
