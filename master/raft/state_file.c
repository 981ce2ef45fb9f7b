/* Parses the JSON file `state`. */
#include "master/raft/state_file.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"

#define FORMAT_MARK "{\"format\": "
#define FORMAT_AT (sizeof FORMAT_MARK - 1)
/* The last member.  Its value covers the text before the member. */
#define CHECKSUM_MARK ", \"crc32c\": "
#define CHECKSUM_TEXT_MAX 32u
#define STATE_TEXT_MAX 512u

static void format_checksum(const char *text, size_t n, char out[CHECKSUM_TEXT_MAX])
{
    snprintf(out, CHECKSUM_TEXT_MAX, CHECKSUM_MARK "%" PRIu32 "}\n", crc32c(0, text, n));
}

static bool has_right_checksum(const char *text)
{
    const char *found = strstr(text, CHECKSUM_MARK);
    char right[CHECKSUM_TEXT_MAX];

    if (found == NULL)
        return false;
    format_checksum(text, (size_t)(found - text), right);
    return strcmp(found, right) == 0;
}

static bool names_newer_format(const char *text)
{
    return strncmp(text, FORMAT_MARK, FORMAT_AT) == 0 && strtoul(text + FORMAT_AT, NULL, 10) > 1;
}

/* Releases up to 0.6.0 write no checksum.  A newer format may define it differently, so such a text is damaged only if its checksum
 * is right for format 1. */
static bool fails_checksum(const char *text)
{
    char as_format_1[STATE_TEXT_MAX];

    if (!names_newer_format(text))
        return strstr(text, CHECKSUM_MARK) != NULL && !has_right_checksum(text);
    snprintf(as_format_1, sizeof as_format_1, "%s", text);
    as_format_1[FORMAT_AT] = '1';
    return has_right_checksum(as_format_1);
}

/* A newer version would change more than one byte of that text. */
static bool is_damaged_text_in_log(const char *text)
{
    static const char right[] = STATE_TEXT_IN_LOG;
    unsigned differences = 0;

    if (strlen(text) != sizeof right - 1)
        return false;
    for (size_t i = 0; i < sizeof right - 1; i++)
        differences += text[i] != right[i];
    return differences == 1;
}

static enum state_found read_fields(const json_t *root, struct fsm_ids *out)
{
    const char *id = json_string_value(json_object_get(root, "cluster_id"));
    const char *key = json_string_value(json_object_get(root, "cluster_key"));
    const char *high_water = json_string_value(json_object_get(root, "key_ceiling"));
    json_int_t format = json_integer_value(json_object_get(root, "format"));
    json_int_t volume = json_integer_value(json_object_get(root, "max_volume_id"));
    json_int_t servers = json_integer_value(json_object_get(root, "servers"));
    struct fsm_ids ids = {0};
    char *end;

    if (format == 2 && json_is_string(json_object_get(root, "log")))
        return STATE_IN_LOG;
    if (format != 1 || id == NULL || !uuid_is_text(bytes_str(id)) || high_water == NULL || high_water[0] < '0' ||
        high_water[0] > '9' || volume < 0 || volume > UINT32_MAX)
        return STATE_UNRECOGNIZED;
    ids.key_high_water = strtoull(high_water, &end, 10);
    if (*end != '\0' || ids.key_high_water == 0)
        return STATE_UNRECOGNIZED;
    ids.max_volume_id = (uint32_t)volume;
    ids.servers = servers > 0 && servers < UINT32_MAX ? (uint32_t)servers : 0;
    ids.unconfirmed = json_is_true(json_object_get(root, "unsure"));
    ids.open = json_is_true(json_object_get(root, "open"));
    memcpy(ids.cluster_id, id, sizeof ids.cluster_id);
    if (key != NULL && cluster_key_is_text(key))
        memcpy(ids.cluster_key, key, sizeof ids.cluster_key);
    else
        cluster_key_generate(ids.cluster_key);
    *out = ids;
    return STATE_IDS;
}

enum state_found state_file_parse(const char *text, struct fsm_ids *ids)
{
    if (fails_checksum(text) || is_damaged_text_in_log(text))
        return STATE_DAMAGED;
    json_t *root = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    enum state_found found = root != NULL ? read_fields(root, ids) : STATE_DAMAGED;

    json_decref(root);
    return found;
}
