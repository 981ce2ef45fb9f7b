/* Since Linux 6.6, a file that bypasses the page cache can be mapped if the server allows it.  libfuse can say so only from version
 * 3.16 on, which Debian 12 lacks.  So its response goes to a temporary file, and gets the flag on its way to the kernel. */
#include "gateway/fs/fuse/negotiation.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/mman.h>
#include <unistd.h>

#include "needle/err.h"

#define FLAGS2_DIRECT_IO_ALLOW_MMAP (1u << 4) /* an older kernel ignores it */

struct init_response {
    struct fuse_out_header header;
    struct fuse_init_out body;
};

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

static int forward_response(int file, int device)
{
    struct init_response response;

    if (pread(file, &response, sizeof response, 0) != sizeof response) /* libfuse has refused the kernel */
        return DFS_EPROTO;
    response.body.flags |= FUSE_INIT_EXT;
    response.body.flags2 |= FLAGS2_DIRECT_IO_ALLOW_MMAP;
    if (write(device, &response, sizeof response) == -1)
        return dfs_err_from_errno(errno);
    return 0;
}

int negotiation_run(struct fuse_session *session, struct fuse_buf *buffer)
{
    if (libfuse.session_receive_buf(session, buffer) <= 0)
        return DFS_EPROTO;
    int file = memfd_create("init", MFD_CLOEXEC);
    if (file == -1)
        return dfs_err_from_errno(errno);
    int rc = process_into(session, buffer, file);
    if (rc == 0)
        rc = forward_response(file, libfuse.session_fd(session));
    close(file);
    return rc;
}
