#include "volume/read/image_worker.h"

#include <dlfcn.h>
#include <errno.h>
#include <gd.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "needle/check.h"
#include "volume/read/image_size.h"

#define JPEG_QUALITY 85
#define WEBP_QUALITY 80

/* ---- the library ---- */
#define GD_CALLS(X) \
    X(gdImageCreateFromJpegPtr) X(gdImageCreateFromPngPtr) X(gdImageCreateFromGifPtr) X(gdImageCreateFromWebpPtr) \
    X(gdImagePaletteToTrueColor) X(gdImageCreateTrueColor) X(gdImageCopyResampled) X(gdImageCrop) X(gdImageSaveAlpha) \
    X(gdImageAlphaBlending) X(gdImageCreatePaletteFromTrueColor) X(gdImageColorAllocate) X(gdImageColorTransparent) \
    X(gdImageJpegPtr) X(gdImagePngPtr) X(gdImageGifPtr) X(gdImageWebpPtrEx) X(gdSetErrorMethod)

static struct {
#define GD_MEMBER(name) __typeof__(&(name)) (name);
    GD_CALLS(GD_MEMBER)
} gd;

static bool load_library(void)
{
    void *lib = dlopen("libgd.so.3", RTLD_NOW | RTLD_LOCAL);
    if (lib == NULL)
        return false;
    void *at;
#define GD_LOAD(name) \
    if ((at = dlsym(lib, #name)) == NULL) \
        return false; \
    gd.name = (__typeof__(gd.name))at;
    GD_CALLS(GD_LOAD)
    return true;
}

static void be_quiet(int priority, const char *format, va_list args)
{
    (void)priority, (void)format, (void)args;
}

/* ---- what this process may still do ---- */
static void limit(int resource, rlim_t value)
{
    struct rlimit r = {value, value};
    setrlimit(resource, &r);
}

#define ALLOW(name) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_##name, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

/* Everything that is not in the list fails with EPERM.  A kernel without seccomp leaves the limits. */
static void forbid_the_rest(void)
{
#ifdef __x86_64__
    static struct sock_filter program[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, AUDIT_ARCH_X86_64, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        ALLOW(read), ALLOW(write), ALLOW(fstat), ALLOW(mmap), ALLOW(munmap), ALLOW(mremap), ALLOW(mprotect), ALLOW(madvise),
        ALLOW(brk), ALLOW(futex), ALLOW(exit), ALLOW(exit_group), ALLOW(rt_sigreturn), ALLOW(rt_sigprocmask), ALLOW(getrandom),
        ALLOW(clock_gettime), ALLOW(getpid), ALLOW(gettid), ALLOW(tgkill), ALLOW(sched_yield),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
    };
    struct sock_fprog p = {ARRAY_LEN(program), program};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0)
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &p);
#endif
}

/* Sanitizers reserve terabytes of addresses and ask the system for more than this lets them. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define IS_SANITIZED true
#else
#define IS_SANITIZED false
#endif

static void lock_in(void)
{
    limit(RLIMIT_CORE, 0);
    limit(RLIMIT_CPU, IMAGE_SECONDS_MAX);
    limit(RLIMIT_FSIZE, IMAGE_BYTES_MAX);
    if (IS_SANITIZED)
        return;
    limit(RLIMIT_AS, IMAGE_MEMORY_MAX);
    forbid_the_rest();
}

/* ---- the picture ---- */
/* A PNG may declare one colour transparent.  The library keeps that beside the pixels, and the calls that follow ignore it. */
static void hide_key_colour(gdImagePtr im)
{
    int key = im->transparent;
    for (int y = 0; key != -1 && y < gdImageSY(im); y++)
        for (int x = 0; x < gdImageSX(im); x++)
            if (gdImageTrueColorPixel(im, x, y) == key)
                gdImageTrueColorPixel(im, x, y) = key | gdAlphaTransparent << 24;
}

static gdImagePtr decode(enum image_format f, struct bytes in)
{
    int n = (int)in.n;
    void *p = (void *)(uintptr_t)in.p; /* the library reads only */
    gdImagePtr im = f == IMAGE_JPEG  ? gd.gdImageCreateFromJpegPtr(n, p)
                    : f == IMAGE_PNG ? gd.gdImageCreateFromPngPtr(n, p)
                    : f == IMAGE_GIF ? gd.gdImageCreateFromGifPtr(n, p)
                                     : gd.gdImageCreateFromWebpPtr(n, p);
    if (im == NULL || !gd.gdImagePaletteToTrueColor(im))
        return NULL;
    hide_key_colour(im);
    return im;
}

/* Each new pixel is the mean of what it covers, as far as that can be seen.  The library's filters (gdImageScale) are sharper, but
 * shift the picture by up to half a pixel, and mix in the colour below what is transparent. */
static gdImagePtr transform(gdImagePtr im, const struct image_plan *p)
{
    gdRect part = {(int)p->from.x, (int)p->from.y, (int)p->from.width, (int)p->from.height};
    if (p->width == p->from.width && p->height == p->from.height)
        return gd.gdImageCrop(im, &part);
    gdImagePtr to = gd.gdImageCreateTrueColor((int)p->width, (int)p->height);
    if (to == NULL)
        return NULL;
    gd.gdImageAlphaBlending(to, 0);
    gd.gdImageCopyResampled(to, im, 0, 0, part.x, part.y, gdImageSX(to), gdImageSY(to), part.width, part.height);
    return to;
}

static bool is_half_hidden(gdImagePtr im, int x, int y)
{
    return gdTrueColorGetAlpha(gdImageTrueColorPixel(im, x, y)) > gdAlphaMax / 2;
}

static bool has_alpha(gdImagePtr im)
{
    for (int y = 0; y < gdImageSY(im); y++)
        for (int x = 0; x < gdImageSX(im); x++)
            if (gdTrueColorGetAlpha(gdImageTrueColorPixel(im, x, y)) != gdAlphaOpaque)
                return true;
    return false;
}

/* A GIF has 256 colours, of which one may be transparent. */
static void *encode_gif(gdImagePtr im, int *n)
{
    bool alpha = has_alpha(im);
    gdImagePtr few = gd.gdImageCreatePaletteFromTrueColor(im, 1, gdMaxColors - alpha);
    if (few == NULL)
        return NULL;
    int hidden = alpha ? gd.gdImageColorAllocate(few, 0, 0, 0) : -1;
    if (hidden != -1)
        gd.gdImageColorTransparent(few, hidden);
    for (int y = 0; hidden != -1 && y < gdImageSY(im); y++)
        for (int x = 0; x < gdImageSX(im); x++)
            if (is_half_hidden(im, x, y))
                gdImagePalettePixel(few, x, y) = (unsigned char)hidden;
    return gd.gdImageGifPtr(few, n);
}

static void *encode(enum image_format f, gdImagePtr im, int *n)
{
    switch (f) {
    case IMAGE_JPEG:
        return gd.gdImageJpegPtr(im, n, JPEG_QUALITY);
    case IMAGE_GIF:
        return encode_gif(im, n);
    case IMAGE_WEBP:
        return gd.gdImageWebpPtrEx(im, n, WEBP_QUALITY);
    case IMAGE_PNG:
    case IMAGE_NONE:
        break;
    }
    gd.gdImageSaveAlpha(im, has_alpha(im));
    return gd.gdImagePngPtr(im, n);
}

static bool write_all(const char *p, size_t n)
{
    while (n > 0) {
        ssize_t done = write(STDOUT_FILENO, p, n);
        if (done <= 0)
            return false;
        p += done;
        n -= (size_t)done;
    }
    return true;
}

/* A JPEG of the library begins with a segment that names its format.  The old picture's orientation and colour profile belong
 * behind that. */
static bool write_jpeg(const uint8_t *p, size_t n, const struct image_marks *marks)
{
    char exif[] = "\xff\xe1\0\x22" "Exif\0\0" "MM\0*\0\0\0\x08" "\0\1" "\x01\x12\0\3\0\0\0\1\0\0\0\0" "\0\0\0\0";
    size_t first = n > 6 && p[3] == 0xe0 ? 4u + be16_get(p + 4) : 2;
    if (first > n)
        return false;
    exif[29] = (char)marks->orientation;
    return write_all((const char *)p, first) && (marks->orientation == 1 || write_all(exif, sizeof exif - 1)) &&
           write_all(marks->colours.p, marks->colours.n) && write_all((const char *)p + first, n - first);
}

static enum image_verdict work_on(enum image_format as, const struct image_wish *wish, struct bytes in)
{
    uint32_t width, height;
    struct image_plan plan;
    enum image_format is = image_probe(in, &width, &height);
    if (is == IMAGE_NONE || !image_plan_make(wish, width, height, &plan))
        return IMAGE_KEEP;
    if ((uint64_t)width * height > IMAGE_PIXELS_MAX || (uint64_t)plan.width * plan.height > IMAGE_PIXELS_MAX)
        return IMAGE_TOO_LARGE;
    if (!load_library())
        return IMAGE_NO_LIBRARY;
    gd.gdSetErrorMethod(be_quiet);
    lock_in();
    gdImagePtr im = decode(is, in);
    if (im == NULL)
        return IMAGE_BROKEN;
    int n = 0;
    im = transform(im, &plan);
    char *out = im != NULL ? encode(as, im, &n) : NULL;
    if (out == NULL || n <= 0)
        return IMAGE_FAILED;
    struct image_marks marks = image_marks_of(in);
    bool written = as == IMAGE_JPEG ? write_jpeg((const uint8_t *)out, (size_t)n, &marks) : write_all(out, (size_t)n);
    return written ? IMAGE_DONE : IMAGE_FAILED;
}

int image_worker_main(int argc, char **argv)
{
    uint32_t v[IMAGE_WORKER_ARGS];
    struct stat st;
    if (argc != IMAGE_WORKER_ARGS || fstat(STDIN_FILENO, &st) != 0 || st.st_size <= 0 || st.st_size > IMAGE_BYTES_MAX)
        return IMAGE_FAILED;
    for (int i = 0; i < IMAGE_WORKER_ARGS; i++)
        v[i] = (uint32_t)strtoul(argv[i], NULL, 10);
    void *in = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, STDIN_FILENO, 0);
    if (in == MAP_FAILED)
        return IMAGE_FAILED;
    struct image_wish wish = {v[1], v[2], (enum image_mode)v[3], {v[4], v[5], v[6], v[7]}};
    _exit(work_on((enum image_format)v[0], &wish, bytes_of(in, (size_t)st.st_size)));
}
