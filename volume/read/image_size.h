/* How large a picture is, and how large it should become: pure functions over memory.
 *
 * The rules are those of SeaweedFS's ?width=, ?height= and ?mode=, so that a page made for it looks the same. */
#ifndef DFS_VOLUME_READ_IMAGE_SIZE_H
#define DFS_VOLUME_READ_IMAGE_SIZE_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

#define IMAGE_PIXELS_MAX (64u << 20)   /* of source and result: 8192 x 8192, more than a camera of "50 megapixels" makes */
#define IMAGE_BYTES_MAX (64u << 20)    /* of either file */
#define IMAGE_PROCESS_BYTES (8u << 20) /* a worker with its libraries, before it decodes */

enum image_format { IMAGE_NONE, IMAGE_JPEG, IMAGE_PNG, IMAGE_GIF, IMAGE_WEBP };

/* ".jpg", in any case; IMAGE_NONE for all that is never scaled. */
enum image_format image_format_by_ext(struct bytes ext);

/* What the first bytes say: format, width and height in pixels.  IMAGE_NONE when they are of none of the four, or cut. */
enum image_format image_probe(struct bytes data, uint32_t *width, uint32_t *height);

/* What a JPEG says of how its pixels are to be shown, and what a smaller one must say, too. */
struct image_marks {
    uint32_t orientation; /* which side is up, as Exif numbers it: 1 to 8, 1 = as they are */
    struct bytes colours; /* the segment with its colour profile; empty: none, one in several parts, or none for RGB */
};
/* Of data that is no JPEG: none. */
struct image_marks image_marks_of(struct bytes data);

enum image_mode { IMAGE_MODE_DEFAULT, IMAGE_MODE_FIT, IMAGE_MODE_FILL };

/* What a request asks for.  0 pixels: that side follows the other. */
struct image_wish {
    uint32_t width, height;
    enum image_mode mode;
    uint32_t crop[4]; /* x1, y1, x2, y2: cut out first; x2 = 0: nothing */
};

struct image_rect {
    uint32_t x, y, width, height;
};

/* What to take of the source, and what to scale that to. */
struct image_plan {
    struct image_rect from;
    uint32_t width, height;
};

/* False: the picture stays as it is, because it is no larger than wished, and nothing is cut out.  width and height are those of
 * the source, and not 0.  Pictures are never enlarged in both directions. */
bool image_plan_make(const struct image_wish *w, uint32_t width, uint32_t height, struct image_plan *out);

/* The largest file that a worker may write for that plan, in bytes. */
uint64_t image_result_bytes_max(enum image_format as, const struct image_plan *plan);

/* How much memory to grant a worker for that wish, in bytes, with its result; at most limit_bytes.  0: there is nothing to scale.
 * UINT64_MAX: over IMAGE_PIXELS_MAX, or certain to need more.  Unusual encodings need more than the estimate; the worker's resource
 * limit is what enforces the bound. */
uint64_t image_memory_estimate(struct bytes data, enum image_format as, const struct image_wish *wish, uint64_t limit_bytes);

#endif
