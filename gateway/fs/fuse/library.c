#include "gateway/fs/fuse/library.h"

#include <dlfcn.h>
#include <stddef.h>

struct libfuse_calls libfuse;

const char *libfuse_load(void)
{
    void *library = dlopen(LIBFUSE_FILE, RTLD_NOW | RTLD_LOCAL);

    if (library == NULL)
        return dlerror();
#define LIBFUSE_LOAD(name)                                                                                                         \
    libfuse.name = (__typeof__(libfuse.name))dlsym(library, "fuse_" #name);                                                        \
    if (libfuse.name == NULL)                                                                                                      \
        return dlerror();
    LIBFUSE_CALLS(LIBFUSE_LOAD)
    return NULL;
}

struct fuse_session *libfuse_new_session(char *options, const struct fuse_lowlevel_ops *operations, void *arg)
{
    char *argv[] = {(char[]){"dfs"}, (char[]){"-o"}, options, NULL};
    struct fuse_args args = FUSE_ARGS_INIT(3, argv);
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
    struct libfuse_version version = {.major = FUSE_MAJOR_VERSION, .minor = FUSE_MINOR_VERSION, .hotfix = FUSE_HOTFIX_VERSION};
    struct fuse_session *session = libfuse.session_new_versioned(&args, operations, sizeof *operations, &version, arg);
#else
    struct fuse_session *session = libfuse.session_new(&args, operations, sizeof *operations, arg);
#endif

    libfuse.opt_free_args(&args);
    return session;
}
