/* Converts the fields of a table to and from text and JSON. */
#include "net/text/fields.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/label.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"
#include "net/text/ascii.h"

/* ---- numbers ---- */

static uint64_t number_max(const struct field *f)
{
    if (f->max != 0)
        return f->max;
    return f->type == FIELD_U32 ? UINT32_MAX : UINT64_MAX;
}

uint64_t field_number(const struct field *f, const void *record)
{
    const void *at = (const char *)record + f->offset;

    return f->type == FIELD_U32 ? *(const uint32_t *)at : *(const uint64_t *)at;
}

static bool set_number(const struct field *f, uint64_t number, void *at)
{
    if (number > number_max(f))
        return false;
    if (f->type == FIELD_U32)
        *(uint32_t *)at = (uint32_t)number;
    else
        *(uint64_t *)at = number;
    return true;
}

/* ---- text ---- */

const char *field_format(const struct field *f, const void *record, char buffer[FID_TEXT_MAX])
{
    const void *at = (const char *)record + f->offset;

    buffer[0] = '\0';
    switch (f->type) {
    case FIELD_U32:
    case FIELD_U64:
        if (field_number(f, record) != 0)
            snprintf(buffer, FID_TEXT_MAX, "%" PRIu64, min_u64(field_number(f, record), number_max(f)));
        break;
    case FIELD_REAL:
        break;
    case FIELD_FLAG:
        return *(const bool *)at ? "true" : "";
    case FIELD_ID:
        if (field_number(f, record) != 0)
            snprintf(buffer, FID_TEXT_MAX, "%016" PRIx64, field_number(f, record));
        break;
    case FIELD_FID:
        if (((const struct fid *)at)->volume_id != 0)
            fid_format(at, buffer);
        break;
    case FIELD_STRING:
    case FIELD_NAME:
    case FIELD_TEXT:
        return at;
    case FIELD_REPLICATION:
        replica_placement_format(*(const struct replica_placement *)at, buffer);
        break;
    case FIELD_DISK_TYPE:
        return disk_type_shown(at);
    case FIELD_TTL:
        ttl_format(*(const struct ttl *)at, buffer);
        break;
    }
    return buffer;
}

static bool parse_id(struct bytes text, uint64_t *out)
{
    for (size_t i = 0; i < text.n; i++) {
        int digit = ascii_hex(text.p[i]);

        if (digit < 0)
            return false;
        *out = *out << 4 | (uint64_t)digit;
    }
    return text.n <= 2 * sizeof *out;
}

static bool allows_character(const struct field *f, char c)
{
    if (f->type == FIELD_STRING)
        return c != '\0';
    return c >= ' ' && c <= '~';
}

static bool parse_text(const struct field *f, struct bytes text, char *out)
{
    bool intact = text.n < f->size;

    for (size_t i = 0; i < text.n && i < f->size - 1; i++) {
        bool is_kept = allows_character(f, text.p[i]);

        intact &= is_kept;
        out[i] = is_kept ? text.p[i] : '?';
    }
    return intact || f->type == FIELD_TEXT;
}

bool field_parse(const struct field *f, struct bytes text, void *record)
{
    void *at = (char *)record + f->offset;
    uint64_t number = 0;

    if (text.n == 0)
        return true;
    switch (f->type) {
    case FIELD_U32:
    case FIELD_U64:
        if (!bytes_u64(text, &number))
            return false;
        return set_number(f, number, at);
    case FIELD_REAL:
        return false;
    case FIELD_FLAG:
        *(bool *)at = bytes_eq(text, BYTES_LIT("true"));
        return *(bool *)at || bytes_eq(text, BYTES_LIT("false"));
    case FIELD_ID:
        return parse_id(text, at);
    case FIELD_FID:
        return fid_parse(text, at) == 0;
    case FIELD_STRING:
    case FIELD_NAME:
    case FIELD_TEXT:
        return parse_text(f, text, at);
    case FIELD_REPLICATION:
        return replica_placement_parse(text, at) == 0;
    case FIELD_DISK_TYPE:
        disk_type_name(text, at);
        return true;
    case FIELD_TTL:
        return ttl_parse(text, at) == 0;
    }
    return false;
}

/* ---- JSON ---- */

void field_put(struct jsonw *w, const struct field *f, const void *record)
{
    const void *at = (const char *)record + f->offset;
    char buffer[FID_TEXT_MAX];

    if (f->type == FIELD_U32 || f->type == FIELD_U64)
        jsonw_put_u64(w, f->name, min_u64(field_number(f, record), INT64_MAX));
    else if (f->type == FIELD_REAL)
        jsonw_put_double(w, f->name, *(const double *)at);
    else if (f->type == FIELD_FLAG)
        jsonw_put_bool(w, f->name, *(const bool *)at);
    else
        jsonw_put_str(w, f->name, field_format(f, record, buffer));
}

void fields_put(struct jsonw *w, const struct field *fields, const void *record)
{
    char buffer[FID_TEXT_MAX];

    for (const struct field *f = fields; f->name != NULL; f++)
        if (!f->omits_empty || field_format(f, record, buffer)[0] != '\0')
            field_put(w, f, record);
}

void fields_put_list(struct jsonw *w, const char *name, const struct field *fields, const void *records, size_t record_bytes,
                     uint32_t count)
{
    jsonw_put_array(w, name);
    for (uint32_t i = 0; i < count; i++) {
        jsonw_object(w);
        fields_put(w, fields, (const char *)records + i * record_bytes);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static bool get_integer(const json_t *value, const struct field *f, void *at)
{
    json_int_t number = json_integer_value(value);

    if (!json_is_integer(value) || number < 0)
        return false;
    return set_number(f, (uint64_t)number, at);
}

/* jansson has no value that is infinite or not a number. */
static bool get_real(const json_t *value, const struct field *f, double *out)
{
    double number = json_number_value(value);

    if (!json_is_number(value) || number < f->min || number > (double)number_max(f))
        return false;
    *out = number;
    return true;
}

bool field_get(const json_t *value, const struct field *f, void *record)
{
    void *at = (char *)record + f->offset;

    switch (f->type) {
    case FIELD_U32:
    case FIELD_U64:
        return get_integer(value, f, at);
    case FIELD_REAL:
        return get_real(value, f, at);
    case FIELD_FLAG:
        *(bool *)at = json_is_true(value);
        return json_is_boolean(value);
    default:
        if (!json_is_string(value))
            return false;
        return field_parse(f, bytes_of(json_string_value(value), json_string_length(value)), record);
    }
}

const struct field *fields_get(const json_t *object, const struct field *fields, void *record)
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        const json_t *value = json_object_get(object, f->name);

        if (value == NULL && f->is_optional)
            continue;
        if (!field_get(value, f, record))
            return f;
    }
    return NULL;
}

/* ---- reports ---- */

uint64_t fields_take_number(const json_t *object, const char *name)
{
    json_int_t n = json_integer_value(json_object_get(object, name));

    return n > 0 ? (uint64_t)n : 0;
}

void fields_take_text(const json_t *object, const char *name, char *out, size_t cap)
{
    const char *text = json_string_value(json_object_get(object, name));

    snprintf(out, cap, "%s", text != NULL ? text : "");
    for (; *out != '\0'; out++)
        if (ascii_is_control(*out) && *out != '\n')
            *out = '?';
}

void fields_take(const json_t *object, const struct field *fields, void *record)
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        void *at = (char *)record + f->offset;

        if (f->type == FIELD_TEXT) {
            fields_take_text(object, f->name, at, f->size);
        } else if (f->type == FIELD_FLAG) {
            *(bool *)at = json_is_true(json_object_get(object, f->name));
        } else {
            CHECK((f->type == FIELD_U32 && f->size == sizeof(uint32_t)) || (f->type == FIELD_U64 && f->size == sizeof(uint64_t)));
            set_number(f, min_u64(fields_take_number(object, f->name), number_max(f)), at);
        }
    }
}

uint32_t fields_take_list(const json_t *list, const struct field *fields, void *records, size_t record_bytes, uint32_t max)
{
    uint32_t count = (uint32_t)min_u64(json_array_size(list), max);

    for (uint32_t i = 0; i < count; i++)
        fields_take(json_array_get(list, i), fields, (char *)records + i * record_bytes);
    return count;
}
