/* Serves the calls by which this server gets the files of a volume.  In VolumeCopy it fetches them from another dfs or SeaweedFS
 * server, and in Receive a restore sends them. */
#include <inttypes.h>

#include "needle/err.h"
#include "net/grpc/grpc_caller.h"
#include "net/pb/files.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/base/budget.h"
#include "volume/base/keyless.h"
#include "volume/base/keyless_slots.h"
#include "volume/engine/store_quarantine.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/sets/sets.h"

#define PROGRESS_BYTES (128u << 20)
#define VIF_BYTES_MAX (1u << 20)
#define LISTED_STEP_MS 1000u
/* The replica's digest is computed before a set accepts it. */
#define LISTED_WAIT_MS 20000u
#define LISTED_BYTES_PER_MS ((5u << 20) / 1000)

struct copy {
    struct rpc *call;
    const VolumeServerPb__VolumeCopyRequest *q;
    struct addr source;
    const VolumeServerPb__ReadVolumeFileStatusResponse *status;
    char disk_type[DISK_TYPE_NAME_MAX + 1];
    struct arrival arrival;
    struct slot_claim slot;
    enum arrival_file file; /* the file being received */
    uint64_t file_bytes_max;
    uint64_t began_ms, bytes;
    bool replaces_member; /* a member of an unmanaged set was here when the copy began */
};

static int failed(struct copy *k, int rc, const char *why)
{
    if (rc == 0 || k->call->error[0] != '\0')
        return rc;
    return rpc_fail(k->call, rc, "cannot copy volume %u from %.100s: %s", k->q->volume_id, k->q->source_data_node,
                    why[0] != '\0' ? why : dfs_err_text(rc));
}

static int pace(struct copy *k, size_t n)
{
    VolumeServerPb__VolumeCopyResponse m = VOLUME_SERVER_PB__VOLUME_COPY_RESPONSE__INIT;
    k->bytes += n;
    m.processed_bytes = (int64_t)k->bytes;
    int rc = k->bytes % PROGRESS_BYTES < n ? rpc_send(k->call, &m.base) : 0;
    if (rc == 0)
        rc = budget_spend(deps_of(k->call)->budget, k->arrival.dir_index, BUDGET_REPAIR, n);
    uint64_t due_ms = k->q->io_byte_per_second > 0 ? k->bytes * 1000 / (uint64_t)k->q->io_byte_per_second : 0;
    uint64_t early_ms = due_ms - min_u64(due_ms, clock_mono_ms() - k->began_ms);
    return rc != 0 ? rc : rpc_sleep(k->call, (uint32_t)min_u64(early_ms, UINT32_MAX));
}

static int take_piece(void *arg, const ProtobufCMessage *message)
{
    struct copy *k = arg;
    struct bytes piece = bytes_in(((const VolumeServerPb__CopyFileResponse *)message)->file_content);
    if (piece.n > k->file_bytes_max - k->arrival.bytes[k->file])
        return failed(k, DFS_EPROTO, "the source sent more data than was requested");
    int rc = arrival_append(&k->arrival, k->file, piece);
    return rc != 0 ? rc : pace(k, piece.n);
}

static int fetch_file(struct copy *k, enum arrival_file file, const char *suffix, uint64_t bytes)
{
    VolumeServerPb__CopyFileRequest q = VOLUME_SERVER_PB__COPY_FILE_REQUEST__INIT;
    struct grpc_sync_call ask = {
        .to = &k->source, .path = SERVICE "CopyFile", .request = &q.base, .response_type = RESPONSE(copy_file)};
    q.volume_id = k->q->volume_id;
    q.ext = (char *)(uintptr_t)suffix;
    q.compaction_revision = k->status->compaction_revision;
    q.stop_offset = k->file_bytes_max = bytes;
    q.ignore_source_file_not_found = file == ARRIVAL_VIF;
    k->file = file;
    int rc = grpc_caller_each(deps_of(k->call)->caller, &ask, take_piece, k);
    if (rc == 0 && file != ARRIVAL_VIF && k->arrival.bytes[file] != bytes)
        return failed(k, DFS_ECORRUPT, "a file is shorter than the source announced");
    return failed(k, rc, ask.why);
}

/* A managed member is not replaced: the set may rely on it for writes that the source's files do not have yet. */
static int check_no_member(struct copy *k)
{
    struct volume_info info;
    struct set_view set;
    sets_view(deps_of(k->call)->sets, k->q->volume_id, &set);
    if (set.role == SET_UNMANAGED || set.role == SET_OUTSIDE || !store_volume_info(deps_of(k->call)->store, k->q->volume_id, &info))
        return 0;
    return failed(k, DFS_EEXIST, "this server already has a replica, which its replica set keeps up to date");
}

static bool has_unmanaged_member(const struct copy *k)
{
    struct volume_info info;
    struct set_view set;
    sets_view(deps_of(k->call)->sets, k->q->volume_id, &set);
    return set.role == SET_UNMANAGED && set.count > 0 && store_volume_info(deps_of(k->call)->store, k->q->volume_id, &info);
}

static bool is_cancelled(void *call)
{
    return rpc_gone(call);
}

static int receive(struct copy *k)
{
    int rc = arrival_begin(&k->arrival);
    if (rc == 0)
        rc = fetch_file(k, ARRIVAL_VIF, ".vif", VIF_BYTES_MAX);
    if (rc == 0)
        rc = fetch_file(k, ARRIVAL_IDX, ".idx", k->status->idx_file_size);
    if (rc == 0)
        rc = fetch_file(k, ARRIVAL_DAT, ".dat", k->status->dat_file_size);
    return rc != 0 ? rc : arrival_verify(&k->arrival);
}

/* An existing replica is served until the new one is complete, and is then quarantined. */
static int install(struct copy *k)
{
    const struct call_deps *s = deps_of(k->call);
    int rc = check_no_member(k);
    if (rc == 0 && !k->replaces_member && has_unmanaged_member(k)) /* it may have accepted writes since its return */
        rc = failed(k, DFS_EEXIST, "the replica on this server came back during the copy");
    if (rc == 0) /* the masters may have filled slots meanwhile */
        rc = keyless_slot_claim(k->call, s->store, &k->slot);
    if (rc == 0)
        rc = store_quarantine(s->store, k->q->volume_id);
    if (rc != 0 && rc != DFS_ENOVOLUME)
        return rc;
    sets_report_arriving(s->sets, k->q->volume_id);
    rc = arrival_mount(&k->arrival);
    sets_report_brought(s->sets, k->q->volume_id, rc == 0);
    if (rc != 0)
        return rc;
    log_info("volume %u was copied from %s: %" PRIu64 " bytes", k->q->volume_id, k->q->source_data_node, k->bytes);
    return 0;
}

/* With a count of 0 no corrupt record is accepted, because an existing local replica may have it intact. */
static uint32_t replicas_elsewhere(struct copy *k)
{
    struct volume_info info;
    return store_volume_info(deps_of(k->call)->store, k->q->volume_id, &info) ? 0 : access_count_listed(k->call, k->q->volume_id);
}

static int bring(struct copy *k)
{
    const VolumeServerPb__ReadVolumeFileStatusResponse *status = k->status;
    if (status->volume_info != NULL && status->volume_info->n_files > 0)
        return failed(k, DFS_EINVAL, "its data is on a remote tier");
    if (status->idx_file_size > UINT64_MAX - status->dat_file_size)
        return failed(k, DFS_EPROTO, "");
    if (k->q->disk_type[0] == '\0') /* the source's type, if this server has it */
        disk_type_name(bytes_str(status->disk_type), k->disk_type);
    k->began_ms = clock_mono_ms();
    k->arrival = (struct arrival){
        .store = deps_of(k->call)->store,
        .volume_id = k->q->volume_id,
        .collection = status->collection,
        .disk_type = store_has_disk_type(deps_of(k->call)->store, k->disk_type) ? k->disk_type : NULL,
        .expected_bytes = status->dat_file_size + status->idx_file_size,
        .other_replicas = replicas_elsewhere(k),
        .cancelled = is_cancelled,
        .arg = k->call,
    };
    int rc = receive(k);
    if (rc == 0)
        rc = install(k);
    arrival_release(&k->arrival);
    return failed(k, rc, k->arrival.why);
}

/* The caller may delete the source next, so the replica must count by then. An unmanaged set lists an extra one only later. */
static int wait_until_it_counts(struct copy *k)
{
    struct rpc *c = k->call;
    uint64_t until_ms = clock_mono_ms() + LISTED_WAIT_MS + k->bytes / LISTED_BYTES_PER_MS;
    for (;;) {
        struct set_view set;
        struct addr self;
        int rc = access_listed(c, k->q->volume_id, deps_of(c)->node->self_url, LISTED_STEP_MS, &self);
        sets_view(deps_of(c)->sets, k->q->volume_id, &set);
        if (rc == 0 || (rc == DFS_ENOTFOUND && access_is_unmanaged(&set)))
            return 0;
        if (rpc_gone(c) || clock_mono_ms() > until_ms)
            return rpc_fail(c, DFS_ESTALE, "volume %u was copied, but no master has accepted the new replica yet", k->q->volume_id);
    }
}

static int response(struct copy *k)
{
    VolumeServerPb__VolumeCopyResponse m = VOLUME_SERVER_PB__VOLUME_COPY_RESPONSE__INIT;
    m.last_append_at_ns = k->arrival.last_ns != 0 ? k->arrival.last_ns : k->status->dat_file_timestamp_seconds * 1000000000;
    int rc = wait_until_it_counts(k);
    return rc != 0 ? rc : rpc_send(k->call, &m.base);
}

static int copy_from_source(struct copy *k)
{
    VolumeServerPb__ReadVolumeFileStatusRequest q = VOLUME_SERVER_PB__READ_VOLUME_FILE_STATUS_REQUEST__INIT;
    struct grpc_sync_call ask = {.to = &k->source,
                                 .path = SERVICE "ReadVolumeFileStatus",
                                 .request = &q.base,
                                 .response_type = RESPONSE(read_volume_file_status)};
    ProtobufCMessage *status;
    q.volume_id = k->q->volume_id;
    int rc = grpc_caller_call(deps_of(k->call)->caller, &ask, &status);
    if (rc != 0)
        return failed(k, rc, ask.why);
    k->status = (const void *)status;
    rc = keyless_check_collection(k->call, deps_of(k->call)->store, k->status->collection);
    if (rc == 0)
        rc = bring(k);
    if (rc == 0)
        rc = response(k);
    protobuf_c_message_free_unpacked(status, NULL);
    return rc;
}

static int volume_copy(struct rpc *c)
{
    struct copy k = {.call = c, .q = c->request};
    disk_type_name(bytes_str(k.q->disk_type), k.disk_type);
    if (k.q->disk_type[0] != '\0' && !store_has_disk_type(deps_of(c)->store, k.disk_type))
        return rpc_fail(c, DFS_ENOSPC, "no space left on a disk of type '%s': this server has no such disk",
                        disk_type_shown(k.disk_type));
    k.slot.volume_id = k.q->volume_id;
    k.replaces_member = has_unmanaged_member(&k);
    int rc = access_source(c, k.q->volume_id, k.q->source_data_node, &k.source);
    if (rc == 0)
        rc = check_no_member(&k);
    if (rc == 0)
        rc = keyless_slot_claim(c, deps_of(c)->store, &k.slot);
    if (rc == 0)
        rc = copy_from_source(&k);
    keyless_slot_release(&k.slot);
    if (rc != 0 && c->error[0] != '\0')
        log_warning("%s", c->error);
    return rc;
}

/* ---- Receive ---- */

static int receive_pieces(struct rpc *c, struct arrival *a, uint64_t bytes_left)
{
    for (;;) {
        const void *message;
        int rc = rpc_receive(c, &message);
        const DfsPb__ReceiveRequest *q = message;

        if (q == NULL)
            return rc != 0 ? rc : DFS_ESHORT;
        if (q->is_last)
            return 0;
        if (q->file >= ARRIVAL_FILES || q->content.len > bytes_left)
            return DFS_EPROTO;
        bytes_left -= q->content.len;
        rc = arrival_append(a, (enum arrival_file)q->file, bytes_in(q->content));
        if (rc == 0)
            rc = budget_spend(deps_of(c)->budget, a->dir_index, BUDGET_REPAIR, q->content.len);
        if (rc != 0)
            return rc;
    }
}

/* The mount fails if the volume has appeared here meanwhile, so this never replaces a replica. */
static int receive_volume(struct rpc *c)
{
    const DfsPb__ReceiveRequest *q = c->request;
    char collection[COLLECTION_NAME_MAX + 1];
    struct arrival a = {.store = deps_of(c)->store, .volume_id = q->volume_id, .collection = collection,
                        .expected_bytes = q->expected_bytes, .cancelled = is_cancelled, .arg = c};
    bool accepts_damage = q->accepts_damage;

    if (a.volume_id == 0 || collection_name_text(bytes_str(q->collection), collection) != 0)
        return rpc_fail(c, DFS_EINVAL, "the request needs a volume id and a valid collection");
    if (store_collection_role(a.store, collection) != COLLECTION_USER)
        return rpc_fail(c, DFS_EINVAL, "collection '%.100s' " COLLECTION_OF_GATEWAYS, collection);
    int rc = arrival_begin(&a);
    if (rc == 0)
        rc = receive_pieces(c, &a, a.expected_bytes + VIF_BYTES_MAX);
    if (rc == 0)
        rc = arrival_verify(&a);
    if (rc == 0 || (rc == DFS_ECORRUPT && accepts_damage))
        rc = rpc_gone(c) ? DFS_ECANCELLED : arrival_mount(&a);
    arrival_release(&a);
    if (rc != 0)
        return rpc_fail(c, rc, "%s", a.why[0] != '\0' ? a.why : dfs_err_text(rc));
    log_info("volume %u was restored from a backup: %" PRIu64 " bytes", a.volume_id, a.bytes[ARRIVAL_DAT]);
    return rpc_send(c, NULL);
}

const struct rpc_method copy_calls[] = {
    {"/dfs_pb.Files/Receive", PERM_ADMIN, RPC_WRITES, RPC_ON_RECEIVER, &dfs_pb__receive_request__descriptor, receive_volume, 0},
    {SERVICE "VolumeCopy", PERM_LEGACY, RPC_WRITES, RPC_ON_THREAD, REQUEST(volume_copy), volume_copy, 0},
    {0},
};
