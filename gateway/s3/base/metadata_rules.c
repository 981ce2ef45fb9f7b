#include "gateway/s3/base/metadata_rules.h"

#include <stdlib.h>

#include "gateway/s3/base/gateway.h"
#include "needle/utf8.h"
#include "net/http/http_parse.h"
#include "net/text/ascii.h"

#define STORED_HEADER_BYTES_MAX  8192u /* of all names and values */
#define TAG_NAME_CHARACTERS_MAX  128u
#define TAG_VALUE_CHARACTERS_MAX 256u

/* ---- headers ---- */

const struct s3_content_header s3_content_headers[S3_CONTENT_HEADERS] = {
    {"content-type", "Content-Type", "response-content-type", "binary/octet-stream", false},
    {"content-encoding", "Content-Encoding", "response-content-encoding", NULL, false},
    {"content-language", "Content-Language", "response-content-language", NULL, false},
    {"content-disposition", "Content-Disposition", "response-content-disposition", NULL, false},
    {"cache-control", "Cache-Control", "response-cache-control", NULL, true},
    {"expires", "Expires", "response-expires", NULL, true},
    {S3_REDIRECT_HEADER, S3_REDIRECT_HEADER, NULL, NULL, false},
};

bool s3_header_is_stored(struct bytes name, struct bytes value)
{
    for (size_t i = 0; i < S3_CONTENT_HEADERS; i++)
        if (bytes_ieq(name, bytes_str(s3_content_headers[i].stored)))
            return value.n != 0;
    return bytes_has_iprefix(name, S3_USER_PREFIX);
}

void s3_header_tally_add(struct s3_header_tally *tally, struct bytes name, struct bytes value)
{
    /* The HTTP parser has not seen those of a link, a form or a file. */
    tally->has_invalid |= !http_is_token(name) || !http_is_value(value);
    tally->count++;
    tally->bytes += name.n + value.n;
    if (bytes_has_iprefix(name, S3_USER_PREFIX))
        tally->user_bytes += name.n - S3_USER_PREFIX.n + value.n;
}

enum s3_error s3_header_tally_error(const struct s3_header_tally *tally, const char **message)
{
    *message = "";
    if (tally->has_invalid) {
        *message = "The metadata has a character that is not allowed in an HTTP header.";
        return S3_INVALID_ARGUMENT;
    }
    if (tally->user_bytes > S3_METADATA_MAX)
        return S3_METADATA_TOO_LARGE;
    if (tally->bytes <= STORED_HEADER_BYTES_MAX)
        return S3_OK;
    *message = "The headers to be stored are larger than 8 KB.";
    return S3_METADATA_TOO_LARGE;
}

/* ---- tags ---- */

static bool is_tag_text(const char *text, size_t characters_max)
{
    size_t left = strlen(text), characters = 0;

    for (size_t n; left > 0; text += n, left -= n, characters++) {
        n = utf8_length((const unsigned char *)text, left);
        if (n == 0 || (n == 1 && !ascii_is_alnum(*text) && strchr(" +-=._:/@", *text) == NULL))
            return false;
    }
    return characters <= characters_max;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp((*(S3__Pair *const *)a)->name, (*(S3__Pair *const *)b)->name);
}

bool s3_pairs_sort(S3__Pair **pairs, size_t count)
{
    if (count > 1)
        qsort(pairs, count, sizeof(S3__Pair *), compare_names);
    for (size_t i = 1; i < count; i++)
        if (strcmp(pairs[i]->name, pairs[i - 1]->name) == 0)
            return false;
    return true;
}

bool s3_has_tags(const S3__Object *object, S3__Pair *const *tags, size_t count)
{
    if (object->n_tags != count)
        return false;
    for (size_t i = 0; i < count; i++)
        if (strcmp(object->tags[i]->name, tags[i]->name) != 0 || strcmp(object->tags[i]->value, tags[i]->value) != 0)
            return false;
    return true;
}

bool s3_has_expected_tags(const S3__Object *object, const S3__SetObject *set)
{
    return !set->expects_tags || s3_has_tags(object, set->expected_tags, set->n_expected_tags);
}

const char *s3_tags_check(S3__Pair **tags, size_t count)
{
    bool names_differ = s3_pairs_sort(tags, count);

    for (size_t i = 0; i < count; i++) {
        const char *name = tags[i]->name;

        if (name[0] == '\0' || !is_tag_text(name, TAG_NAME_CHARACTERS_MAX) || strncmp(name, "aws:", 4) == 0)
            return "A tag's key must have 1 to 128 letters, digits, spaces or +-=._:/@, and no prefix aws:.";
        if (!is_tag_text(tags[i]->value, TAG_VALUE_CHARACTERS_MAX))
            return "A tag's value must have at most 256 letters, digits, spaces or +-=._:/@.";
    }
    return names_differ ? NULL : "Two tags have the same key.";
}
