/* The worker process that scales one image: it loads the library libgd, enters its sandbox, and decodes, scales and encodes. */
#include "volume/read/image_worker.h"

#include <dlfcn.h>
#include <errno.h>
#include <gd.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "volume/read/image_sandbox.h"
#include "volume/read/image_size.h"

#define JPEG_QUALITY 85
#define WEBP_QUALITY 80

/* ---- the library ---- */
#define GD_CALLS(X) \
    X(gdImageCreateFromJpegPtr) X(gdImageCreateFromPngPtr) X(gdImageCreateFromGifPtr) X(gdImageCreateFromWebpPtr) \
    X(gdImagePaletteToTrueColor) X(gdImageCreateTrueColor) X(gdImageCopyResampled) X(gdImageCrop) X(gdImageSaveAlpha) \
    X(gdImageAlphaBlending) X(gdImageCreatePaletteFromTrueColor) X(gdImageColorAllocate) X(gdImageColorTransparent) \
    X(gdImageJpegPtr) X(gdImagePngPtr) X(gdImageGifPtr) X(gdImageWebpPtrEx) X(gdImageDestroy) X(gdSetErrorMethod)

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

static void be_quiet(int, const char *, va_list)
{
}

/* ---- the image ---- */
/* Makes the pixels transparent that have a PNG's declared transparent color.  libgd only notes that color, and later ignores it. */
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
    void *p = (void *)(uintptr_t)in.p; /* libgd takes no const pointer, but only reads the data */
    gdImagePtr im = f == IMAGE_JPEG  ? gd.gdImageCreateFromJpegPtr(n, p)
                    : f == IMAGE_PNG ? gd.gdImageCreateFromPngPtr(n, p)
                    : f == IMAGE_GIF ? gd.gdImageCreateFromGifPtr(n, p)
                                     : gd.gdImageCreateFromWebpPtr(n, p);
    if (im == NULL || !gd.gdImagePaletteToTrueColor(im))
        return NULL;
    hide_key_colour(im);
    return im;
}

/* Crops and scales the image as planned. Each new pixel is the mean of the visible pixels that it covers. The library's filters
 * (gdImageScale) are sharper, but shift the image by up to half a pixel, and mix in the color of transparent pixels. */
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

/* Returns the image rotated and mirrored as its Exif orientation says, so that the result needs no Exif. Frees im on success. */
static gdImagePtr turn_upright(gdImagePtr im, uint32_t orientation)
{
    uint32_t width = (uint32_t)gdImageSX(im), height = (uint32_t)gdImageSY(im);
    bool is_sideways = image_is_sideways(orientation);
    gdImagePtr to = gd.gdImageCreateTrueColor((int)(is_sideways ? height : width), (int)(is_sideways ? width : height));
    if (to == NULL)
        return NULL;
    for (uint32_t y = 0; y < (uint32_t)gdImageSY(to); y++)
        for (uint32_t x = 0; x < (uint32_t)gdImageSX(to); x++) {
            struct image_rect from = image_rect_as_stored((struct image_rect){x, y, 1, 1}, orientation, width, height);
            gdImageTrueColorPixel(to, x, y) = gdImageTrueColorPixel(im, from.x, from.y);
        }
    gd.gdImageDestroy(im);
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

/* Encodes a GIF, which has at most 256 colors. If the image has transparent pixels, one color is reserved for them. */
static void *encode_gif(gdImagePtr im, int *n)
{
    bool alpha = has_alpha(im);
    im->paletteQuantizationMethod = GD_QUANT_JQUANT; /* the default may be libimagequant, whose threads the sandbox forbids */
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

/* Writes a JPEG to standard output, and inserts the source's color profile after the first segment, which names the format. */
static bool write_jpeg(const uint8_t *p, size_t n, struct bytes profile)
{
    size_t first = n > 6 && p[3] == 0xe0 ? 4u + be16_get(p + 4) : 2;
    return first <= n && write_all((const char *)p, first) && write_all(profile.p, profile.n) &&
           write_all((const char *)p + first, n - first);
}

/* Returns IMAGE_NO_MEMORY if errno shows that malloc() has failed, or else `otherwise`. libgd itself does not say why it failed. */
static enum image_verdict failure(enum image_verdict otherwise)
{
    return errno == ENOMEM ? IMAGE_NO_MEMORY : otherwise;
}

static enum image_verdict convert(enum image_format is, enum image_format as, const struct image_plan *plan, struct bytes in)
{
    errno = 0;
    gdImagePtr source = decode(is, in);
    if (source == NULL)
        return failure(IMAGE_BROKEN);
    int n = 0;
    gdImagePtr im = transform(source, plan);
    if (im != NULL)
        gd.gdImageDestroy(source); /* free it now: the estimate of the worker's memory assumes that the encoder reuses it */
    struct image_marks marks = image_marks_of(in);
    if (im != NULL && marks.orientation != 1)
        im = turn_upright(im, marks.orientation);
    char *out = im != NULL ? encode(as, im, &n) : NULL;
    if (out == NULL || n <= 0)
        return failure(IMAGE_FAILED);
    bool written = as == IMAGE_JPEG ? write_jpeg((const uint8_t *)out, (size_t)n, marks.colours) : write_all(out, (size_t)n);
    return written ? IMAGE_DONE : IMAGE_FAILED;
}

/* Scales the image `in` inside the sandbox, and writes the result to standard output. Returns the worker's exit status. */
static int work_on(enum image_format as, const struct image_params *wanted, struct bytes in, uint64_t memory_bytes)
{
    uint32_t width, height;
    struct image_plan plan;
    enum image_format is = image_probe(in, &width, &height);
    if (is == IMAGE_NONE || !image_plan_as_stored(wanted, image_marks_of(in).orientation, width, height, &plan))
        return IMAGE_KEEP;
    uint64_t result_bytes = image_result_bytes_max(as, &plan);
    if (memory_bytes <= IMAGE_PROCESS_BYTES + result_bytes)
        return IMAGE_NO_MEMORY;
    if (!load_library())
        return IMAGE_NO_LIBRARY;
    gd.gdSetErrorMethod(be_quiet);
    bool confined = image_sandbox_enter(memory_bytes - IMAGE_PROCESS_BYTES - result_bytes, result_bytes);
    return (int)convert(is, as, &plan, in) | (confined ? 0 : IMAGE_UNCONFINED);
}

int image_worker_main(int argc, char **argv)
{
    uint32_t v[IMAGE_WORKER_ARGS];
    struct stat st;
    image_sandbox_raise_oom_score();
    if (argc != IMAGE_WORKER_ARGS || fstat(STDIN_FILENO, &st) != 0 || st.st_size <= 0 || st.st_size > IMAGE_BYTES_MAX)
        return IMAGE_FAILED;
    for (int i = 0; i < IMAGE_WORKER_ARGS; i++)
        v[i] = (uint32_t)strtoul(argv[i], NULL, 10);
    if (v[0] > IMAGE_WEBP)
        return IMAGE_FAILED;
    void *in = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, STDIN_FILENO, 0);
    if (in == MAP_FAILED)
        return IMAGE_FAILED;
    struct image_params wanted = {v[1], v[2], (enum image_mode)v[3], {v[4], v[5], v[6], v[7]}};
    _exit(work_on((enum image_format)v[0], &wanted, bytes_of(in, (size_t)st.st_size), v[8]));
}
