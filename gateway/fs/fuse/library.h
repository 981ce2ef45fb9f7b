/* The functions of libfuse 3.  The library is loaded on demand, so that a dfs without it does everything else. */
#ifndef DFS_GATEWAY_FS_FUSE_LIBRARY_H
#define DFS_GATEWAY_FS_FUSE_LIBRARY_H

#define FUSE_USE_VERSION 35
#include <fuse3/fuse_lowlevel.h>

/* Version 3.17 has changed the ABI, and has made fuse_session_new() a macro. */
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
#define LIBFUSE_FILE   "libfuse3.so.4"
#define LIBFUSE_NEW(X) X(session_new_versioned)
#else
#define LIBFUSE_FILE   "libfuse3.so.3"
#define LIBFUSE_NEW(X) X(session_new)
#endif

/* clang-format off */
#define LIBFUSE_CALLS(X) \
    LIBFUSE_NEW(X) X(session_mount) X(session_unmount) X(session_destroy) X(session_fd) X(session_exited) X(session_receive_buf) \
    X(session_process_buf) X(opt_add_opt_escaped) X(opt_free_args) X(req_userdata) X(req_ctx) X(req_interrupt_func) \
    X(add_direntry) X(add_direntry_plus) X(reply_err) X(reply_entry) X(reply_create) X(reply_attr) X(reply_open) X(reply_write) \
    X(reply_buf) X(reply_statfs) X(reply_xattr) X(reply_lock) X(reply_lseek) X(reply_ioctl) X(reply_none) \
    X(lowlevel_notify_inval_inode)
/* clang-format on */

/* libfuse.reply_err is fuse_reply_err(), and so on. */
extern struct libfuse_calls {
#define LIBFUSE_MEMBER(name) __typeof__ (&fuse_##name)(name);
    LIBFUSE_CALLS(LIBFUSE_MEMBER)
} libfuse;

/* Fills `libfuse`.  Returns NULL, or the loader's message.  Main thread. */
const char *libfuse_load(void);
/* fuse_session_new() with one list of mount options.  NULL after a message on standard error. */
struct fuse_session *libfuse_new_session(char *options, const struct fuse_lowlevel_ops *operations, void *arg);

#endif
