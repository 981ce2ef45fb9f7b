/* Describes a needle to which extents have been copied. */
#include "gateway/fs/base/rewrite.h"

size_t fs_rewrite_extents(Fs__Extent **extents, size_t count)
{
    Fs__Extent *last = NULL;
    uint32_t at = 0;
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        Fs__Extent *e = extents[i];

        e->data = (ProtobufCBinaryData){0};
        e->needle = 1;
        e->needle_offset = at;
        at += e->length;
        if (last != NULL && last->offset + last->length == e->offset) {
            last->length += e->length;
        } else {
            extents[kept++] = e;
            last = e;
        }
    }
    return kept;
}
