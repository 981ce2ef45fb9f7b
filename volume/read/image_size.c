/* Parses image headers, plans the scaling, and estimates the memory that it needs. */
#include "volume/read/image_size.h"

#include <string.h>

#include "needle/check.h"
#include "net/text/ascii.h"

static const struct {
    const char *ext, *type;
    enum image_format format;
} formats[] = {
    {".jpeg", "image/jpeg", IMAGE_JPEG}, {".jpg", "image/jpg", IMAGE_JPEG}, /* image/jpg is a common mistake */
    {".png", "image/png", IMAGE_PNG},    {".gif", "image/gif", IMAGE_GIF},  {".webp", "image/webp", IMAGE_WEBP},
};

enum image_format image_format_by_ext(struct bytes ext)
{
    for (size_t i = 0; i < ARRAY_LEN(formats); i++)
        if (bytes_ieq(ext, bytes_str(formats[i].ext)))
            return formats[i].format;
    return IMAGE_NONE;
}

enum image_format image_format_by_type(struct bytes type)
{
    struct bytes bare = BYTES_NONE;
    bytes_split(&type, ';', &bare);
    for (size_t i = 0; i < ARRAY_LEN(formats); i++)
        if (bytes_ieq(bytes_trim(bare), bytes_str(formats[i].type)))
            return formats[i].format;
    return IMAGE_NONE;
}

struct bytes image_format_type(enum image_format format)
{
    for (size_t i = 0; i < ARRAY_LEN(formats); i++)
        if (formats[i].format == format)
            return bytes_str(formats[i].type);
    return BYTES_NONE;
}

/* ---- image headers ---- */
static uint32_t le16(const uint8_t *p)
{
    return p[0] | (uint32_t)p[1] << 8;
}

static uint32_t le24(const uint8_t *p)
{
    return le16(p) | (uint32_t)p[2] << 16;
}

/* Whether a JPEG marker begins a frame header (SOF), which has the image's size. Three markers in that range mean other things. */
static bool is_frame_header(uint8_t marker)
{
    return marker >= 0xc0 && marker <= 0xcf && marker != 0xc4 && marker != 0xc8 && marker != 0xcc;
}

/* Returns the frame header of a JPEG, or NULL unless at least 9 bytes of it are present. */
static const uint8_t *find_frame_header(const uint8_t *p, size_t n)
{
    size_t at = 2;
    while (at + 9 <= n && p[at] == 0xff) {
        uint8_t marker = p[at + 1];
        if (marker == 0xff) { /* a fill byte, which may precede any marker */
            at++;
            continue;
        }
        if (is_frame_header(marker))
            return p + at;
        at += 2 + be16_get(p + at + 2);
    }
    return NULL;
}

static bool probe_jpeg(const uint8_t *p, size_t n, uint32_t *width, uint32_t *height)
{
    const uint8_t *frame = find_frame_header(p, n);
    if (frame == NULL)
        return false;
    *height = be16_get(frame + 5);
    *width = be16_get(frame + 7);
    return true;
}

/* Reads the size of a WebP image, which the lossy, lossless and extended formats each store differently. */
static bool probe_webp(const uint8_t *p, size_t n, uint32_t *width, uint32_t *height)
{
    if (n < 30)
        return false;
    if (memcmp(p + 12, "VP8 ", 4) == 0) {
        *width = le16(p + 26) & 0x3fff;
        *height = le16(p + 28) & 0x3fff;
    } else if (memcmp(p + 12, "VP8L", 4) == 0) {
        uint32_t bits = le16(p + 21) | le16(p + 23) << 16;
        *width = (bits & 0x3fff) + 1;
        *height = (bits >> 14 & 0x3fff) + 1;
    } else if (memcmp(p + 12, "VP8X", 4) == 0) {
        *width = le24(p + 24) + 1;
        *height = le24(p + 27) + 1;
    } else {
        return false;
    }
    return true;
}

enum image_format image_probe(struct bytes data, uint32_t *width, uint32_t *height)
{
    const uint8_t *p = (const uint8_t *)data.p;
    size_t n = data.n;
    enum image_format f = IMAGE_NONE;
    *width = *height = 0;
    if (n >= 24 && memcmp(p, "\x89PNG\r\n\x1a\n", 8) == 0) {
        *width = be32_get(p + 16);
        *height = be32_get(p + 20);
        f = IMAGE_PNG;
    } else if (n >= 10 && (memcmp(p, "GIF87a", 6) == 0 || memcmp(p, "GIF89a", 6) == 0)) {
        *width = le16(p + 6);
        *height = le16(p + 8);
        f = IMAGE_GIF;
    } else if (n >= 4 && p[0] == 0xff && p[1] == 0xd8) {
        f = probe_jpeg(p, n, width, height) ? IMAGE_JPEG : IMAGE_NONE;
    } else if (n >= 16 && memcmp(p, "RIFF", 4) == 0 && memcmp(p + 8, "WEBP", 4) == 0) {
        f = probe_webp(p, n, width, height) ? IMAGE_WEBP : IMAGE_NONE;
    }
    return *width != 0 && *height != 0 ? f : IMAGE_NONE;
}

/* ---- how an image is to be shown ---- */
#define EXIF_ORIENTATION 0x0112u
#define ICC_HEAD_BYTES 14u /* what precedes the color profile in its JPEG segment: a name, a part number and a count of parts */

/* Returns the orientation in Exif data, or 1. Exif is a small TIFF file: a header with the byte order, and 12-byte entries. */
static uint32_t exif_orientation(const uint8_t *p, size_t n)
{
    if (n < 8 || (memcmp(p, "II*\0", 4) != 0 && memcmp(p, "MM\0*", 4) != 0))
        return 1;
    bool little = p[0] == 'I';
    size_t at = little ? le16(p + 4) | le16(p + 6) << 16 : be32_get(p + 4);
    if (at > n - 2)
        return 1;
    uint32_t entries = little ? le16(p + at) : be16_get(p + at), v;
    for (at += 2; entries > 0 && at + 12 <= n; entries--, at += 12)
        if ((little ? le16(p + at) : be16_get(p + at)) == EXIF_ORIENTATION) {
            v = little ? le16(p + at + 8) : be16_get(p + at + 8);
            return v >= 1 && v <= 8 ? v : 1;
        }
    return 1;
}

/* Returns the orientation in a PNG's Exif chunk, or 1. A chunk has a length, a name, its data and a CRC. The search ends at the
 * pixels (IDAT), because browsers ignore Exif that follows them. */
static uint32_t png_orientation(const uint8_t *p, size_t n)
{
    for (uint64_t at = 8; at + 12 <= n && memcmp(p + at + 4, "IDAT", 4) != 0; at += 12 + (uint64_t)be32_get(p + at))
        if (memcmp(p + at + 4, "eXIf", 4) == 0)
            return exif_orientation(p + at + 8, min_u64(be32_get(p + at), n - at - 8));
    return 1;
}

struct image_marks image_marks_of(struct bytes data)
{
    const uint8_t *p = (const uint8_t *)data.p;
    size_t at = 2, size;
    struct image_marks m = {1, BYTES_NONE};
    if (data.n >= 4 && memcmp(p, "\x89PNG", 4) == 0)
        m.orientation = png_orientation(p, data.n);
    if (data.n < 4 || p[0] != 0xff || p[1] != 0xd8)
        return m;
    for (; at + 10 <= data.n && p[at] == 0xff; at += size) {
        uint8_t marker = p[at + 1];
        size = marker == 0xff ? 1 : 2u + be16_get(p + at + 2); /* the length of a fill byte, or of a segment */
        if (is_frame_header(marker)) {
            if (p[at + 9] != 3) /* not three components: grey and CMYK images become RGB, for which their profile is wrong */
                m.colours = BYTES_NONE;
            return m;
        }
        if (size > data.n - at)
            break;
        if (marker == 0xe1 && size > 10 && memcmp(p + at + 4, "Exif\0", 6) == 0)
            m.orientation = exif_orientation(p + at + 10, size - 10);
        else if (marker == 0xe2 && size > 4 + ICC_HEAD_BYTES && memcmp(p + at + 4, "ICC_PROFILE\0\1\1", ICC_HEAD_BYTES) == 0)
            m.colours = bytes_of(data.p + at, size);
    }
    m.colours = BYTES_NONE; /* no frame header was found, so the profile may not be for RGB */
    return m;
}

/* ---- the target size ---- */
/* Returns a * b / c, rounded to the nearest integer unless `down`, and at least 1. */
static uint32_t in_proportion(uint32_t a, uint32_t b, uint32_t c, bool down)
{
    uint64_t v = ((uint64_t)a * b + (down ? 0 : c / 2)) / c;
    return v == 0 ? 1 : (uint32_t)v;
}

/* Reduces r to its largest centered part with the aspect ratio width : height. */
static void crop_to_shape(struct image_rect *r, uint32_t width, uint32_t height)
{
    struct image_rect was = *r;
    if ((uint64_t)r->width * height > (uint64_t)r->height * width)
        r->width = in_proportion(r->height, width, height, false);
    else
        r->height = in_proportion(r->width, height, width, false);
    if (r->width > was.width)
        r->width = was.width;
    if (r->height > was.height)
        r->height = was.height;
    r->x += (was.width - r->width) / 2;
    r->y += (was.height - r->height) / 2;
}

static bool is_larger(const struct image_params *w, const struct image_rect *r)
{
    return (w->width != 0 && r->width > w->width) || (w->height != 0 && r->height > w->height);
}

static void plan_fit(const struct image_params *w, struct image_plan *p)
{
    uint32_t width = p->from.width, height = p->from.height;
    if ((uint64_t)width * w->height > (uint64_t)height * w->width) {
        p->width = w->width;
        p->height = in_proportion(w->width, height, width, true);
    } else {
        p->height = w->height;
        p->width = in_proportion(w->height, width, height, true);
    }
}

static void plan_scale(const struct image_params *w, struct image_plan *p)
{
    struct image_rect *r = &p->from;
    p->width = w->width != 0 ? w->width : in_proportion(w->height, r->width, r->height, false);
    p->height = w->height != 0 ? w->height : in_proportion(w->width, r->height, r->width, false);
    if (w->width == 0 || w->height == 0)
        return;
    if (w->mode == IMAGE_MODE_FIT)
        plan_fit(w, p);
    else if (w->mode == IMAGE_MODE_FILL || (w->width == w->height && r->width != r->height))
        crop_to_shape(r, w->width, w->height);
}

bool image_plan_make(const struct image_params *w, uint32_t width, uint32_t height, struct image_plan *out)
{
    const uint32_t *c = w->crop;
    bool crop = c[2] > c[0] && c[3] > c[1] && c[2] <= width && c[3] <= height;
    struct image_rect all = {0, 0, width, height}, part = {c[0], c[1], c[2] - c[0], c[3] - c[1]};
    *out = (struct image_plan){.from = crop ? part : all};
    out->width = out->from.width;
    out->height = out->from.height;
    if (!is_larger(w, &out->from))
        return crop;
    plan_scale(w, out);
    return true;
}

bool image_is_sideways(uint32_t orientation)
{
    return orientation >= 5;
}

struct image_rect image_rect_as_stored(struct image_rect shown, uint32_t orientation, uint32_t width, uint32_t height)
{
    struct image_rect r = image_is_sideways(orientation) ? (struct image_rect){shown.y, shown.x, shown.height, shown.width} : shown;
    if (orientation == 2 || orientation == 3 || orientation == 7 || orientation == 8)
        r.x = width - r.x - r.width;
    if (orientation == 3 || orientation == 4 || orientation == 6 || orientation == 7)
        r.y = height - r.y - r.height;
    return r;
}

bool image_plan_as_stored(const struct image_params *w, uint32_t orientation, uint32_t width, uint32_t height,
                          struct image_plan *out)
{
    bool is_sideways = image_is_sideways(orientation);
    struct image_plan shown;
    bool changes = image_plan_make(w, is_sideways ? height : width, is_sideways ? width : height, &shown);
    out->from = image_rect_as_stored(shown.from, orientation, width, height);
    out->width = is_sideways ? shown.height : shown.width;
    out->height = is_sideways ? shown.width : shown.height;
    return changes;
}

/* ---- memory estimates ---- */
#define TRUE_COLOR_BYTES 4u       /* the size of a pixel in libgd, the library that scales images */
#define ROW_OVERHEAD_BYTES 64u    /* for each row of pixels, because libgd allocates each by itself */
#define COLUMN_BYTES 128u         /* for each column of pixels, because the codecs buffer a few rows */
#define CODEC_BYTES (2u << 20)    /* the tables of the decoder and the encoder */
#define METADATA_BYTES (1u << 17) /* the result's header and color profile */

/* For each format, the encoder's memory and the largest length of the file, in bytes for each pixel of the result. */
static const struct {
    uint8_t encoder, file;
} result_costs[] = {[IMAGE_JPEG] = {2, 2}, [IMAGE_PNG] = {10, 5}, [IMAGE_GIF] = {4, 2}, [IMAGE_WEBP] = {12, 3}};

/* Returns the memory for the coefficients of a progressive JPEG, which is held whole: two bytes for each sample. 0 for other
 * JPEGs. */
static uint64_t jpeg_coefficient_bytes(const uint8_t *p, size_t n, uint64_t pixels)
{
    const uint8_t *frame = find_frame_header(p, n);
    size_t left = n - (size_t)(frame - p);
    unsigned samples = 0, finest = 1;
    if ((frame[1] & 3) != 2 || left < 10)
        return 0;
    for (size_t i = 0; i < frame[9] && 11 + 3 * i < left; i++) {
        unsigned factors = frame[11 + 3 * i], area = (factors >> 4) * (factors & 15);
        samples += area;
        finest = area > finest ? area : finest;
    }
    return pixels * 2 * samples / finest;
}

/* Returns the memory that the decoder needs in addition to the decoded image. */
static uint64_t decoder_bytes(enum image_format is, struct bytes data, uint64_t pixels)
{
    enum { COLOR_TYPE_AT = 25, RGB = 2, GRAY_ALPHA = 4, RGB_ALPHA = 6 };
    const uint8_t *p = (const uint8_t *)data.p;
    uint8_t color_type = is == IMAGE_PNG && data.n > COLOR_TYPE_AT ? p[COLOR_TYPE_AT] : 0;
    switch (is) {
    case IMAGE_JPEG:
        return jpeg_coefficient_bytes(p, data.n, pixels);
    case IMAGE_PNG:
        return pixels * (color_type == RGB ? 3 : color_type == GRAY_ALPHA || color_type == RGB_ALPHA ? 4 : 1);
    case IMAGE_WEBP:
        return pixels * 4 + data.n;
    case IMAGE_GIF:
    case IMAGE_NONE:
        break;
    }
    return pixels;
}

static uint64_t bitmap_bytes(uint64_t width, uint64_t height)
{
    return width * height * TRUE_COLOR_BYTES + height * ROW_OVERHEAD_BYTES + width * COLUMN_BYTES;
}

uint64_t image_result_bytes_max(enum image_format as, const struct image_plan *plan)
{
    uint64_t pixels = min_u64((uint64_t)plan->width * plan->height, IMAGE_PIXELS_MAX);
    return min_u64(pixels * result_costs[as].file + METADATA_BYTES, IMAGE_BYTES_MAX);
}

uint64_t image_memory_estimate(struct bytes data, enum image_format as, const struct image_params *wanted, uint64_t limit_bytes)
{
    uint32_t width, height;
    struct image_plan plan;
    enum image_format is = image_probe(data, &width, &height);
    if (is == IMAGE_NONE || !image_plan_as_stored(wanted, image_marks_of(data).orientation, width, height, &plan))
        return 0;
    uint64_t pixels = (uint64_t)width * height, result_pixels = (uint64_t)plan.width * plan.height;
    if (pixels > IMAGE_PIXELS_MAX || result_pixels > IMAGE_PIXELS_MAX)
        return UINT64_MAX;
    uint64_t fixed = IMAGE_PROCESS_BYTES + CODEC_BYTES + image_result_bytes_max(as, &plan);
    uint64_t source = bitmap_bytes(width, height), result = bitmap_bytes(plan.width, plan.height);
    uint64_t certain = fixed + source + max_u64(decoder_bytes(is, data, pixels), result);
    /* The encoder's cost is that for random noise, its worst case, so an image is worth trying even if that cost exceeds the
     * limit. */
    uint64_t encoding = fixed + result + result_pixels * result_costs[as].encoder;
    return certain > limit_bytes ? UINT64_MAX : min_u64(max_u64(certain, encoding), limit_bytes);
}
