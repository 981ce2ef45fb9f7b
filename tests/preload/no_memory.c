/* Preloaded into a simulated process: its allocations and anonymous mappings fail while no_memory() of kit/simulation says so.
 * It cannot be used with a sanitizer.  For the scripts only. */
#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((weak)) int sim_is_memory_refused(size_t bytes, const void *caller);

/* dlsym() may allocate, so the C library's functions are called by their other names. */
void *libc_malloc(size_t bytes) __asm__("__libc_malloc");
void *libc_calloc(size_t count, size_t bytes) __asm__("__libc_calloc");
void *libc_realloc(void *p, size_t bytes) __asm__("__libc_realloc");
void *libc_memalign(size_t alignment, size_t bytes) __asm__("__libc_memalign");

#define IS_REFUSED(bytes) is_refused(bytes, __builtin_return_address(0))

static bool is_refused(size_t bytes, const void *caller)
{
    if (sim_is_memory_refused == NULL || !sim_is_memory_refused(bytes, caller))
        return false;
    errno = ENOMEM;
    return true;
}

void *malloc(size_t bytes)
{
    return IS_REFUSED(bytes) ? NULL : libc_malloc(bytes);
}

void *calloc(size_t count, size_t bytes)
{
    return IS_REFUSED(count * bytes) ? NULL : libc_calloc(count, bytes);
}

void *realloc(void *p, size_t bytes)
{
    return bytes > malloc_usable_size(p) && IS_REFUSED(bytes) ? NULL : libc_realloc(p, bytes);
}

void *reallocarray(void *p, size_t count, size_t each_bytes)
{
    size_t bytes;

    if (__builtin_mul_overflow(count, each_bytes, &bytes)) {
        errno = ENOMEM;
        return NULL;
    }
    return bytes > malloc_usable_size(p) && IS_REFUSED(bytes) ? NULL : libc_realloc(p, bytes);
}

void *aligned_alloc(size_t alignment, size_t bytes)
{
    return IS_REFUSED(bytes) ? NULL : libc_memalign(alignment, bytes);
}

int posix_memalign(void **out, size_t alignment, size_t bytes)
{
    void *p = IS_REFUSED(bytes) ? NULL : libc_memalign(alignment, bytes);

    if (p == NULL)
        return ENOMEM;
    *out = p;
    return 0;
}

void *mmap(void *address, size_t bytes, int protection, int flags, int fd, off_t pos)
{
    if ((flags & MAP_ANONYMOUS) != 0 && IS_REFUSED(bytes))
        return MAP_FAILED;
    return (void *)syscall(SYS_mmap, address, bytes, protection, flags, fd, pos);
}

void *mmap64(void *address, size_t bytes, int protection, int flags, int fd, off64_t pos) __attribute__((alias("mmap")));
