/* Reads the fields that gateway/s3/store/lists.c has copied from the rows into a response. */
#include "gateway/s3/base/list_page.h"

#include "gateway/s3/base/wire.h"

/* Fields are encoded in the order of their numbers, and a list has none after its items. */
void list_page_parse(struct arena *a, struct bytes response, struct list_page *out)
{
    struct bytes head = bytes_of(response.p, 0);
    struct wire_field f;

    *out = (struct list_page){.items = arena_array(a, S3_PAGE_MAX, sizeof *out->items)};
    if (out->items == NULL)
        return;
    for (struct bytes rest = response; rest.n != 0;) {
        if (!wire_take(&rest, &f) || (f.number == RESULT_ITEMS && out->count == S3_PAGE_MAX))
            return;
        if (f.number == RESULT_ITEMS)
            out->items[out->count++] = f.content;
        else if (out->count == 0)
            head.n = response.n - rest.n;
    }
    out->result = arena_unpack(a, &s3__result__descriptor, head);
}

static bool copy_text(struct bytes text, char out[S3_KEY_MAX + 1])
{
    if (text.n > S3_KEY_MAX)
        return false;
    if (text.n != 0)
        memcpy(out, text.p, text.n);
    out[text.n] = '\0';
    return true;
}

static bool decode_checksum(struct bytes in, S3__Checksum *out)
{
    struct wire_field f;

    s3__checksum__init(out);
    while (in.n != 0) {
        if (!wire_take(&in, &f))
            return false;
        if (f.number == CHECKSUM_KIND)
            out->kind = (S3__ChecksumKind)f.value;
        else if (f.number == CHECKSUM_COMPOSITE)
            out->composite = f.value != 0;
    }
    return true;
}

static bool set_object_field(struct list_item *out, const struct wire_field *f)
{
    S3__Object *o = &out->object;

    switch (f->number) {
    case OBJECT_SIZE:
        o->size = f->value;
        return true;
    case OBJECT_MD5:
        o->md5 = (ProtobufCBinaryData){.len = f->content.n, .data = (uint8_t *)f->content.p};
        return true;
    case OBJECT_PARTS:
        o->parts = (uint32_t)f->value;
        return true;
    case OBJECT_TIME:
        o->time_s = f->value;
        return true;
    case OBJECT_OWNER:
        o->owner = out->owner;
        return copy_text(f->content, out->owner);
    case OBJECT_VERSION:
        o->version = f->value;
        return true;
    case OBJECT_IS_NULL:
        o->is_null = f->value != 0;
        return true;
    case OBJECT_IS_MARKER:
        o->is_marker = f->value != 0;
        return true;
    case OBJECT_BODY:
        o->body = f->value;
        return true;
    case OBJECT_CHECKSUM:
        o->checksum = &out->checksum;
        return decode_checksum(f->content, o->checksum);
    case OBJECT_STORAGE_CLASS:
        o->storage_class = (S3__StorageClass)f->value;
        return true;
    case OBJECT_REMOVER:
        out->remover = f->content;
        return true;
    default:
        return true;
    }
}

static bool decode_object(struct bytes in, struct list_item *out)
{
    struct wire_field f;

    s3__object__init(&out->object);
    out->item.object = &out->object;
    out->remover = BYTES_NONE;
    while (in.n != 0)
        if (!wire_take(&in, &f) || !set_object_field(out, &f))
            return false;
    return true;
}

bool list_item_decode(struct bytes encoded, struct list_item *out)
{
    struct wire_field f;

    s3__item__init(&out->item);
    out->item.key = out->key;
    out->key[0] = '\0';
    while (encoded.n != 0) {
        if (!wire_take(&encoded, &f) || (f.number == ITEM_KEY && !copy_text(f.content, out->key)) ||
            (f.number == ITEM_OBJECT && !decode_object(f.content, out)))
            return false;
        if (f.number == ITEM_IS_LATEST)
            out->item.is_latest = f.value != 0;
    }
    return true;
}
