/* Pure functions that read the dimensions of an image and compute its target size.
 *
 * The rules are those of SeaweedFS's ?width=, ?height= and ?mode=, so that pages made for SeaweedFS look the same. */
#ifndef DFS_VOLUME_READ_IMAGE_SIZE_H
#define DFS_VOLUME_READ_IMAGE_SIZE_H

#include <stdint.h>

#include "needle/bytes.h"

#define IMAGE_PIXELS_MAX (64u << 20)   /* of source and result: 8192 x 8192, more than a camera of "50 megapixels" makes */
#define IMAGE_BYTES_MAX (64u << 20)    /* of either file */
#define IMAGE_PROCESS_BYTES (8u << 20) /* a worker with its libraries, before it decodes */

enum image_format { IMAGE_NONE, IMAGE_JPEG, IMAGE_PNG, IMAGE_GIF, IMAGE_WEBP };

/* Maps an extension such as ".jpg", ignoring case. Returns IMAGE_NONE for formats that are never scaled. */
enum image_format image_format_by_ext(struct bytes ext);
/* The same for a media type such as "image/jpeg", with any parameters. */
enum image_format image_format_by_type(struct bytes type);
/* The media type of a format; empty for IMAGE_NONE. */
struct bytes image_format_type(enum image_format format);

/* Reads the format and the size in pixels from the first bytes. Returns IMAGE_NONE if they are unknown or truncated. */
enum image_format image_probe(struct bytes data, uint32_t *width, uint32_t *height);

/* The display metadata of a JPEG or PNG. The scaled image must look the same. */
struct image_marks {
    uint32_t orientation; /* the Exif orientation, from 1 to 8; 1 = not rotated or mirrored */
    struct bytes colours; /* the segment with the color profile; empty if that is absent, has several parts, or is not for RGB */
};
/* Returns the defaults for other formats, and no color profile for a PNG. */
struct image_marks image_marks_of(struct bytes data);

enum image_mode { IMAGE_MODE_DEFAULT, IMAGE_MODE_FIT, IMAGE_MODE_FILL };

/* The size that a request asks for. A side of 0 pixels is scaled in proportion to the other. */
struct image_params {
    uint32_t width, height;
    enum image_mode mode;
    uint32_t crop[4]; /* x1, y1, x2, y2: cropped before scaling; x2 = 0: no crop */
};

struct image_rect {
    uint32_t x, y, width, height;
};

/* The part of the source to use, and the size to scale it to. */
struct image_plan {
    struct image_rect from;
    uint32_t width, height;
};

/* Returns false if the image stays unchanged, because it is no larger than requested and is not cropped. width and height are
 * those of the source, and are not 0. An image is never enlarged in both directions. */
bool image_plan_make(const struct image_params *w, uint32_t width, uint32_t height, struct image_plan *out);

/* Where a part of the image as it is shown lies in the stored pixels, of which there are width x height. */
struct image_rect image_rect_as_stored(struct image_rect shown, uint32_t orientation, uint32_t width, uint32_t height);
/* Whether the stored rows are shown as columns. */
bool image_is_sideways(uint32_t orientation);
/* image_plan_make() for a request that means the image as it is shown. width, height and the plan are of the stored pixels. */
bool image_plan_as_stored(const struct image_params *w, uint32_t orientation, uint32_t width, uint32_t height,
                          struct image_plan *out);

/* The largest file that a worker may write for that plan, in bytes. */
uint64_t image_result_bytes_max(enum image_format as, const struct image_plan *plan);

/* How much memory to grant a worker for that request, in bytes, with its result; at most limit_bytes.  0: there is nothing to
 * scale. UINT64_MAX: over IMAGE_PIXELS_MAX, or certain to need more.  Unusual encodings need more than the estimate; the worker's
 * resource limit is what enforces the bound. */
uint64_t image_memory_estimate(struct bytes data, enum image_format as, const struct image_params *wanted, uint64_t limit_bytes);

#endif
