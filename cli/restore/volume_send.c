/* Makes the call Receive of net/pb/files.proto.  It waits whenever the send buffer is full, so its memory does not follow the size
 * of the volume. */
#include "cli/restore/volume_send.h"

#include <stdio.h>

#include "net/pb/files.pb-c.h"

#define PENDING_BYTES_MAX   (2u << 20)
#define VERIFY_BYTES_PER_MS 5000u /* the server reads the volume back at least this fast */

static void on_writable(struct grpc_call *call)
{
    sync_finish(&((struct volume_send *)grpc_call_user(call))->wait, 0);
}

static void on_message(struct grpc_call *, struct bytes)
{
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    struct volume_send *s = grpc_call_user(call);

    s->call = NULL;
    s->rc = grpc_err_from_status(status);
    if (s->why[0] == '\0')
        snprintf(s->why, sizeof s->why, "%.*s", BYTES_SHOWN(message, GRPC_WHY_MAX - 1));
    sync_finish(&s->wait, 0);
}

static int await_event(struct volume_send *s, uint64_t timeout_ms)
{
    s->wait = (struct sync_wait){0};
    return await_for(s->loop, &s->wait, timeout_ms) ? 0 : DFS_ETIMEOUT;
}

static int send_message(struct volume_send *s, const DfsPb__ReceiveRequest *m)
{
    int rc = 0;

    while (rc == 0 && s->call != NULL && grpc_call_pending_bytes(s->call) > PENDING_BYTES_MAX)
        rc = await_event(s, s->timeout_ms);
    if (s->call == NULL)
        return s->rc != 0 ? s->rc : DFS_EPROTO;
    return rc != 0 ? rc : grpc_call_send(s->call, &m->base);
}

static int send_piece(void *s, unsigned file, struct bytes piece)
{
    DfsPb__ReceiveRequest m = DFS_PB__RECEIVE_REQUEST__INIT;

    m.file = file;
    m.content = (ProtobufCBinaryData){piece.n, (uint8_t *)(uintptr_t)piece.p};
    return send_message(s, &m);
}

static int send_description(void *arg, uint64_t bytes)
{
    struct volume_send *s = arg;
    DfsPb__ReceiveRequest m = DFS_PB__RECEIVE_REQUEST__INIT;

    m.volume_id = s->volume_id;
    m.collection = (char *)(uintptr_t)s->collection;
    m.expected_bytes = s->bytes = bytes;
    m.accepts_damage = s->accepts_damage;
    return send_message(s, &m);
}

static int commit(struct volume_send *s)
{
    DfsPb__ReceiveRequest m = DFS_PB__RECEIVE_REQUEST__INIT;

    m.is_last = true;
    int rc = s->may_mount(s->arg) ? send_message(s, &m) : DFS_EEXIST;
    if (rc == 0)
        grpc_call_half_close(s->call);
    while (rc == 0 && s->call != NULL)
        rc = await_event(s, s->timeout_ms + s->bytes / VERIFY_BYTES_PER_MS);
    return rc != 0 ? rc : s->rc;
}

int volume_send(struct volume_send *s)
{
    static const struct grpc_call_ops ops = {.on_message = on_message, .on_writable = on_writable, .on_closed = on_closed};
    struct grpc_channel *channel = NULL;
    struct backup_copy copy = {.begin = send_description, .append = send_piece, .arg = s};
    int rc = grpc_channel_new(s->loop, &s->to, NULL, NULL, &channel);

    if (rc == 0)
        rc = grpc_call_start(channel, "/dfs_pb.Files/Receive", &ops, s, 0, &s->call);
    if (rc == 0)
        rc = backup_reader_copy_volume(s->reader, s->volume_id, &copy);
    if (rc == 0)
        rc = copy.is_damaged && !s->accepts_damage ? DFS_ECORRUPT : commit(s);
    if (s->why[0] == '\0')
        snprintf(s->why, sizeof s->why, "%s", dfs_err_text(rc));
    grpc_channel_free(channel);
    return rc;
}
