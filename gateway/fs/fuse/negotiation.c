/* Asks the kernel for features that the libfuse of Debian 12 cannot name.  Its response goes to a temporary file, and gets their
 * flags on its way to the kernel:
 *
 * - Since Linux 6.6, a file that bypasses the page cache can be mapped.
 * - Since 5.11, the mount can clear set-ID bits itself, and the kernel then does not ask for an xattr before each write.
 * - Since 5.13, an extended SETXATTR says whether an ACL clears the set-group-ID bit.
 * - Since 6.12, the mount can get an id mapping. */
#include "gateway/fs/fuse/negotiation.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "needle/err.h"

#define FLAGS_HANDLE_KILLPRIV_V2    (1u << 28) /* an older kernel ignores it */
#define FLAGS_HAVE_FLAGS2           (1u << 30) /* FUSE_INIT_EXT */
#define FLAGS2_DIRECT_IO_ALLOW_MMAP (1u << 4)  /* likewise */
#define FLAGS2_ALLOW_IDMAP          (1u << 8)  /* likewise */
#define MINOR_WITH_EXPIRY           38u        /* of the protocol; Linux 6.2 */
#define MINOR_WITH_DIRECT_MMAP      39u        /* Linux 6.6 */

/* The body is a fuse_init_out, which has no flags2 in the headers before Linux 5.17, as on Ubuntu 22.04. */
struct init_response {
    struct fuse_out_header header;
    struct {
        uint32_t major, minor, max_readahead, flags;
        uint32_t limits[4];
        uint32_t flags2;
        uint32_t unused[7];
    } body;
};
static_assert(sizeof(struct init_response) == sizeof(struct fuse_out_header) + sizeof(struct fuse_init_out), "same size");

/* Has libfuse process the request while `file` takes the place of the device. */
static int process_into(struct fuse_session *session, const struct fuse_buf *request, int file)
{
    int device = libfuse.session_fd(session);
    int saved = fcntl(device, F_DUPFD_CLOEXEC, 0);
    int rc = 0;

    if (saved == -1)
        return dfs_err_from_errno(errno);
    if (dup3(file, device, O_CLOEXEC) == -1)
        rc = dfs_err_from_errno(errno);
    else
        libfuse.session_process_buf(session, request);
    if (dup3(saved, device, O_CLOEXEC) == -1)
        rc = dfs_err_from_errno(errno);
    close(saved);
    return rc;
}

static int forward_response(const struct fuse_channel *c, int file)
{
    struct init_response response;

    if (pread(file, &response, sizeof response, 0) != sizeof response) /* libfuse has refused the kernel */
        return DFS_EPROTO;
    response.body.flags |= FLAGS_HAVE_FLAGS2 | FLAGS_HANDLE_KILLPRIV_V2;
    response.body.flags2 |= FLAGS2_DIRECT_IO_ALLOW_MMAP;
    if (c->allows_id_mappings)
        response.body.flags2 |= FLAGS2_ALLOW_IDMAP;
    if (c->has_extended_setxattr)
        response.body.flags |= FUSE_SETXATTR_EXT;
    if (write(libfuse.session_fd(c->session), &response, sizeof response) == -1)
        return dfs_err_from_errno(errno);
    return 0;
}

int negotiation_run(struct fuse_channel *c, struct fuse_buf *buffer)
{
    struct fuse_session *session = c->session;

    if (libfuse.session_receive_buf(session, buffer) <= 0)
        return DFS_EPROTO;
    const struct fuse_in_header *header = buffer->mem;
    const struct fuse_init_in *offer = (const void *)(header + 1);

    if (buffer->size < sizeof *header + offsetof(struct fuse_init_in, flags) + sizeof offer->flags)
        return DFS_EPROTO;
    c->has_extended_setxattr = (offer->flags & FUSE_SETXATTR_EXT) != 0;
    c->expires_names = offer->minor >= MINOR_WITH_EXPIRY;
    c->maps_any_handle = offer->minor >= MINOR_WITH_DIRECT_MMAP;
    int file = memfd_create("init", MFD_CLOEXEC);
    if (file == -1)
        return dfs_err_from_errno(errno);
    int rc = process_into(session, buffer, file);
    if (rc == 0)
        rc = forward_response(c, file);
    close(file);
    return rc;
}

void negotiation_adapt_request(struct fuse_channel *c, struct fuse_buf *request)
{
    struct fuse_in_header *header = request->mem;
    struct fuse_setxattr_in *set = (void *)(header + 1);
    const size_t head_bytes = sizeof *header + sizeof *set;

    if (!c->has_extended_setxattr || request->size < head_bytes || header->opcode != FUSE_SETXATTR)
        return;
    c->keeps_set_gid = (set->setxattr_flags & FUSE_SETXATTR_ACL_KILL_SGID) == 0;
    memmove((char *)set + FUSE_COMPAT_SETXATTR_IN_SIZE, set + 1, request->size - head_bytes);
    request->size -= sizeof *set - FUSE_COMPAT_SETXATTR_IN_SIZE;
    header->len = (uint32_t)request->size;
}
