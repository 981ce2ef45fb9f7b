/* Tables that describe the members of a struct, so that a record is written and read from one list of its fields.
 *
 * A table is an array of rows that ends with {0}.  `record` is always the struct that the row describes.  What is read may come
 * from the network: any input is safe.  Pure; any thread. */
#ifndef DFS_NET_TEXT_FIELDS_H
#define DFS_NET_TEXT_FIELDS_H

#include <jansson.h>

#include "needle/fid.h"
#include "net/text/jsonw.h"

/* The first four are numbers and booleans in JSON, and the others are strings. */
enum field_type {
    FIELD_U32,         /* uint32_t */
    FIELD_U64,         /* uint64_t */
    FIELD_REAL,        /* double; only in JSON */
    FIELD_FLAG,        /* bool */
    FIELD_ID,          /* uint64_t, in hexadecimal */
    FIELD_FID,         /* struct fid */
    FIELD_STRING,      /* char[]; a value must fit */
    FIELD_NAME,        /* char[]; a value must fit, and be printable ASCII */
    FIELD_TEXT,        /* char[] that is only shown to people; a value is truncated, and gets '?' for what is not printable */
    FIELD_REPLICATION, /* struct replica_placement */
    FIELD_DISK_TYPE,   /* char[DISK_TYPE_NAME_MAX + 1], canonical */
    FIELD_TTL,         /* struct ttl */
};

struct field {
    const char *name;
    enum field_type type;
    size_t offset, size;
    uint64_t max;     /* of a number; 0 stands for the largest value of the integer type */
    int min;          /* of a FIELD_REAL */
    bool is_optional; /* in fields_get() */
    bool omits_empty; /* fields_put() leaves it out if field_format() gives "" */
};

/* A row.  Further arguments set the last members of struct field, as in `.max = 100`. */
#define FIELD_OF(owner, member, key, kind, ...)                                                                                    \
    {                                                                                                                              \
        .name = key, .type = FIELD_##kind, .offset = offsetof(struct owner, member), .size = sizeof((struct owner *)NULL)->member, \
        __VA_ARGS__                                                                                                                \
    }

/* The value of a FIELD_U32, FIELD_U64 or FIELD_ID. */
uint64_t field_number(const struct field *f, const void *record);

/* The value as text, which is valid as long as the record and the buffer.  It is "" for a zero, false, no fid and no ttl.  A number
 * above the maximum is lowered to it, so that field_parse() accepts it. */
const char *field_format(const struct field *f, const void *record, char buffer[FID_TEXT_MAX]);
/* The field must be zero before, and stays so for an empty text.  Returns false if the text is not a value of the field. */
bool field_parse(const struct field *f, struct bytes text, void *record);

/* Write one field, or all of a table, as members of the open JSON object.  An integer above INT64_MAX is lowered to that,
 * because many JSON parsers, ours included, would reject the whole document. */
void field_put(struct jsonw *w, const struct field *f, const void *record);
void fields_put(struct jsonw *w, const struct field *fields, const void *record);
/* The field must be zero before.  Returns false if the JSON value is NULL, of another type, or not a value of the field. */
bool field_get(const json_t *value, const struct field *f, void *record);
/* Does that with the members of an object, which may be NULL.  Returns NULL, or the first field that is missing or invalid. */
const struct field *fields_get(const json_t *object, const struct field *fields, void *record);

/* Writes `count` records of an array as the member `name`, with an object for each. */
#define FIELDS_PUT_LIST(w, name, fields, array, count) fields_put_list(w, name, fields, array, sizeof *(array), count)
void fields_put_list(struct jsonw *w, const char *name, const struct field *fields, const void *records, size_t record_bytes,
                     uint32_t count);

/* These read a report, which another release may have written, and so never fail.  What is missing, negative or of another type
 * becomes 0, false or "".  A text is truncated, and gets '?' for its control characters other than newlines.  The object may be
 * NULL.  A table may have only FIELD_U32, FIELD_U64, FIELD_FLAG and FIELD_TEXT. */
uint64_t fields_take_number(const json_t *object, const char *name);
void fields_take_text(const json_t *object, const char *name, char *out, size_t cap);
void fields_take(const json_t *object, const struct field *fields, void *record);
/* Fills the array from the list `name`, as far as it has room, and returns the number of records. */
#define FIELDS_TAKE_LIST(object, name, fields, array)                                                                              \
    fields_take_list(json_object_get(object, name), fields, array, sizeof *(array), ARRAY_LEN(array))
uint32_t fields_take_list(const json_t *list, const struct field *fields, void *records, size_t record_bytes, uint32_t max);

#endif
