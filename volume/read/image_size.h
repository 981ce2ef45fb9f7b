/* Pure functions that read the dimensions of an image and compute its target size.  A *worker* is the process that scales it.
 *
 * The rules are those of SeaweedFS's ?width=, ?height= and ?mode=, so that pages made for SeaweedFS look the same. */
#ifndef DFS_VOLUME_READ_IMAGE_SIZE_H
#define DFS_VOLUME_READ_IMAGE_SIZE_H

#include <stdint.h>

#include "needle/bytes.h"

#define IMAGE_PIXELS_MAX (64u << 20)   /* the limit for source and result: 8192 x 8192, more than a 50-megapixel photo */
#define IMAGE_BYTES_MAX (64u << 20)    /* the limit on the length of the source file and of the result */
#define IMAGE_PROCESS_BYTES (8u << 20) /* the memory of a worker with its libraries, before it decodes */

enum image_format { IMAGE_NONE, IMAGE_JPEG, IMAGE_PNG, IMAGE_GIF, IMAGE_WEBP };

/* Maps an extension such as ".jpg", ignoring case. Returns IMAGE_NONE for formats that are never scaled. */
enum image_format image_format_by_ext(struct bytes ext);
/* Maps a media type such as "image/jpeg", which may have parameters, in the same way. */
enum image_format image_format_by_type(struct bytes type);
/* The media type of a format; empty for IMAGE_NONE. */
struct bytes image_format_type(enum image_format format);

/* Reads the format and the size in pixels from the first bytes. Returns IMAGE_NONE if they are unknown or truncated. */
enum image_format image_probe(struct bytes data, uint32_t *width, uint32_t *height);

/* The display metadata of a JPEG or PNG. The scaled image must look the same. */
struct image_marks {
    uint32_t orientation; /* the Exif orientation, from 1 to 8; 1 = not rotated or mirrored */
    /* The JPEG segment with the color profile; empty if that is absent, has several parts, or is not for RGB. */
    struct bytes colours;
};
/* Reads the display metadata of an image. A PNG gets no color profile, and other formats get orientation 1 and no profile. */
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

/* Plans the cropping and scaling of a source of width x height pixels, neither of which is 0. Returns false if the image stays
 * unchanged, because it is no larger than requested and is not cropped. An image is never enlarged in both directions. */
bool image_plan_make(const struct image_params *w, uint32_t width, uint32_t height, struct image_plan *out);

/* Converts a rectangle of the image as it is shown, after its Exif orientation is applied, to the width x height stored pixels. */
struct image_rect image_rect_as_stored(struct image_rect shown, uint32_t orientation, uint32_t width, uint32_t height);
/* Whether the Exif orientation turns the image by a quarter, so that its stored rows are shown as columns. */
bool image_is_sideways(uint32_t orientation);
/* Like image_plan_make(), but w refers to the image as it is shown, while width, height and the plan refer to the stored pixels. */
bool image_plan_as_stored(const struct image_params *w, uint32_t orientation, uint32_t width, uint32_t height,
                          struct image_plan *out);

/* The largest file that a worker may write for that plan, in bytes. */
uint64_t image_result_bytes_max(enum image_format as, const struct image_plan *plan);

/* Returns how many bytes of memory a worker needs to scale the image in `data`, including its result, but at most limit_bytes.
 * Returns 0 if there is nothing to scale, and UINT64_MAX if the image exceeds IMAGE_PIXELS_MAX or is certain to need more than the
 * limit.  Unusual encodings need more than the estimate; the worker's resource limit is what enforces the bound. */
uint64_t image_memory_estimate(struct bytes data, enum image_format as, const struct image_params *wanted, uint64_t limit_bytes);

#endif
