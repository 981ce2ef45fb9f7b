/* Formats and parses range lists. */
#include "net/range_list.h"

#include <string.h>

#include "needle/err.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"

#define PREFIX_BYTES (sizeof RANGE_LIST_QUERY - 1)

bool range_list_add(struct range_list *l, const struct fid *fid, uint64_t first, uint64_t bytes)
{
    if (l->count == RANGE_LIST_MAX || bytes == 0 || bytes > RANGE_LIST_BYTES_MAX - l->bytes || first > UINT32_MAX - bytes)
        return false;
    l->ranges[l->count++] = (struct listed_range){*fid, (uint32_t)first, (uint32_t)bytes};
    l->bytes += (uint32_t)bytes;
    return true;
}

static char *put_number(char *w, uint32_t number)
{
    char text[NUMBER_TEXT_MAX];

    *w++ = ':';
    return mempcpy(w, text, number_text_u64(number, text));
}

struct bytes range_list_target(const struct range_list *l, char out[RANGE_LIST_TARGET_MAX])
{
    char *w = stpcpy(out, "/");

    w += fid_format(&l->ranges[0].fid, w);
    w = stpcpy(w, "?" RANGE_LIST_QUERY);
    for (uint32_t i = 0; i < l->count; i++) {
        if (i > 0)
            *w++ = ';';
        w += fid_format(&l->ranges[i].fid, w);
        w = put_number(w, l->ranges[i].first);
        w = put_number(w, l->ranges[i].bytes);
    }
    return bytes_of(out, (size_t)(w - out));
}

bool range_list_is_query(struct bytes query)
{
    return query.n >= PREFIX_BYTES && memcmp(query.p, RANGE_LIST_QUERY, PREFIX_BYTES) == 0;
}

static bool parse_range(struct bytes text, struct range_list *l)
{
    struct bytes fid_text, first_text;
    struct fid fid;
    uint64_t first, bytes;

    return bytes_split(&text, ':', &fid_text) && bytes_split(&text, ':', &first_text) && fid_parse(fid_text, &fid) == 0 &&
           bytes_u64(first_text, &first) && bytes_u64(text, &bytes) && range_list_add(l, &fid, first, bytes);
}

int range_list_parse(struct bytes query, struct range_list *out)
{
    struct range_list l = {0};

    if (!range_list_is_query(query))
        return DFS_EINVAL;
    for (struct bytes rest = bytes_of(query.p + PREFIX_BYTES, query.n - PREFIX_BYTES), range; bytes_split(&rest, ';', &range);)
        if (!parse_range(range, &l))
            return DFS_EINVAL;
    *out = l;
    return 0;
}
