/* Passes the requests of users to the core, and keeps each result until its last piece is fetched. */
#include "gateway/fs/fuse/user_requests.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define HEAD_BYTES offsetof(struct user_packet, data)

/* A result has about 2 MiB at most, and stays if its command is killed.  The oldest ones are evicted. */
#define RESULTS_MAX          64u
#define RESULTS_PER_USER_MAX 16u

struct user_result {
    LIST_ENTRY(user_result) link;
    uint64_t ticket;
    uint32_t uid, size;
    char bytes[];
};

/* What a request keeps in its buffer.  The uid is the kernel's, before any squashing. */
struct addressee {
    uint64_t ticket;
    uint32_t uid;
};

static void drop(struct user_result *result)
{
    LIST_REMOVE(result, link);
    free(result);
}

void user_results_release(struct fuse_channel *c)
{
    for (struct user_result *result = LIST_FIRST(&c->user_results), *next; result != NULL; result = next) {
        next = LIST_NEXT(result, link);
        drop(result);
    }
}

static void make_room(struct fuse_channel *c, uint32_t uid)
{
    uint32_t count = 0, own_count = 0;

    for (struct user_result *result = LIST_FIRST(&c->user_results), *next; result != NULL; result = next) {
        next = LIST_NEXT(result, link);
        own_count += result->uid == uid;
        if ((result->uid == uid && own_count >= RESULTS_PER_USER_MAX) || count + 1 >= RESULTS_MAX)
            drop(result);
        else
            count++;
    }
}

static bool keep(struct fuse_channel *c, struct addressee to, struct bytes data)
{
    struct user_result *result = malloc(sizeof *result + data.n);

    if (result == NULL)
        return false;
    *result = (struct user_result){.ticket = to.ticket, .uid = to.uid, .size = (uint32_t)data.n};
    if (data.n != 0)
        memcpy(result->bytes, data.p, data.n);
    make_room(c, to.uid);
    LIST_INSERT_HEAD(&c->user_results, result, link);
    return true;
}

static bool keep_result(const struct fuse_request *r)
{
    struct addressee to;

    memcpy(&to, r->buffer, sizeof to);
    return keep(r->channel, to, r->core.data);
}

static int respond_to_ioctl(struct fuse_request *r)
{
    return keep_result(r) ? libfuse.reply_ioctl(r->req, 0, NULL, 0) : libfuse.reply_err(r->req, ENOMEM);
}

static int respond_to_setxattr(struct fuse_request *r)
{
    return libfuse.reply_err(r->req, keep_result(r) ? 0 : ENOMEM);
}

static void start(fuse_req_t req, fuse_ino_t node, const struct user_packet *packet, bool may_change)
{
    const struct addressee to = {.ticket = packet->ticket, .uid = libfuse.req_ctx(req)->uid};
    struct fuse_request *r = request_new(req, may_change ? respond_to_setxattr : respond_to_ioctl, sizeof to);

    if (r == NULL)
        return;
    memcpy(r->buffer, &to, sizeof to);
    mount_serve_user(r->channel->mount, &r->core, r->channel->root, channel_id(r->channel, node),
                     bytes_of(packet->data, packet->length), may_change);
}

/* An announced ticket has an empty result. */
static void announce(fuse_req_t req, uint64_t ticket)
{
    if (keep(libfuse.req_userdata(req), (struct addressee){.ticket = ticket, .uid = libfuse.req_ctx(req)->uid}, BYTES_NONE))
        libfuse.reply_ioctl(req, 0, NULL, 0);
    else
        libfuse.reply_err(req, ENOMEM);
}

static struct user_result *find_result(fuse_req_t req, uint64_t ticket)
{
    struct fuse_channel *c = libfuse.req_userdata(req);
    struct user_result *result;

    LIST_FOREACH (result, &c->user_results, link)
        if (result->ticket == ticket && result->uid == libfuse.req_ctx(req)->uid)
            break;
    return result;
}

static void send_piece(fuse_req_t req, struct user_packet *packet)
{
    struct user_result *result = find_result(req, packet->ticket);

    if (result == NULL || packet->offset > result->size) {
        libfuse.reply_err(req, ENOMSG);
        return;
    }
    packet->total_bytes = result->size;
    packet->length = (uint32_t)min_u64(result->size - packet->offset, sizeof packet->data);
    memcpy(packet->data, result->bytes + packet->offset, packet->length);
    if (packet->offset + packet->length == result->size)
        drop(result);
    libfuse.reply_ioctl(req, 0, packet, HEAD_BYTES + packet->length);
}

void user_requests_serve_getxattr(fuse_req_t req, const char *name, size_t size)
{
    char *end;
    struct user_result *result = find_result(req, strtoull(name + strlen(USER_RESULT_PREFIX), &end, 16));
    uint64_t offset = *end == '.' ? strtoull(end + 1, NULL, 16) : UINT64_MAX;

    if (result == NULL || offset >= result->size || size == 0) {
        libfuse.reply_err(req, ENODATA);
        return;
    }
    size_t length = min_u64(result->size - offset, size);

    libfuse.reply_buf(req, result->bytes + offset, length);
    if (offset + length == result->size)
        drop(result);
}

static bool decode(struct bytes in, struct user_packet *out)
{
    if (in.n != sizeof *out)
        return false;
    memcpy(out, in.p, sizeof *out);
    return out->length <= sizeof out->data;
}

/* The other ioctls get the errors that libfuse gives without this function. */
void user_requests_serve_ioctl(fuse_req_t req, fuse_ino_t node, unsigned command, void *, struct fuse_file_info *, unsigned flags,
                               const void *in, size_t in_bytes, size_t out_bytes)
{
    struct user_packet packet;

    if ((flags & FUSE_IOCTL_DIR) == 0)
        libfuse.reply_err(req, ENOSYS);
    else if (command != USER_REQUEST_IOCTL)
        libfuse.reply_err(req, ENOTTY);
    else if (out_bytes != sizeof packet || !decode(bytes_of(in, in_bytes), &packet))
        libfuse.reply_err(req, EINVAL);
    else if (packet.length == 0 && packet.offset == USER_PACKET_ANNOUNCES)
        announce(req, packet.ticket);
    else if (packet.length == 0)
        send_piece(req, &packet);
    else
        start(req, node, &packet, false);
}

void user_requests_serve_setxattr(fuse_req_t req, fuse_ino_t node, struct bytes value)
{
    struct user_packet packet;

    if (!decode(value, &packet)) {
        libfuse.reply_err(req, EINVAL);
        return;
    }
    struct user_result *announcement = find_result(req, packet.ticket);

    if (announcement == NULL) {
        libfuse.reply_err(req, ENOMSG);
        return;
    }
    drop(announcement);
    start(req, node, &packet, true);
}
