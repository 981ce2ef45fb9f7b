/* Parses, validates and writes tags. */
#include "gateway/s3/api/tags.h"

#include "gateway/s3/api/arguments.h"
#include "net/text/ascii.h"

static bool sort_and_validate(struct s3_request *r, S3__Pair **tags, size_t count)
{
    const char *message = s3_tags_check(tags, count);

    return message == NULL || s3_failf(r, S3_INVALID_TAG, "%s", message);
}

/* Returns a new tag at the end of an array that has room for `limit`. */
static S3__Pair *add_tag(struct s3_request *r, S3__Pair **tags, size_t *count, size_t limit)
{
    if (*count == limit) {
        s3_failf(r, S3_INVALID_TAG, "There are more than %zu tags.", limit);
        return NULL;
    }
    return tags[(*count)++] = s3_new_message(r, &s3__pair__descriptor);
}

bool s3_tags_of_element(struct s3_request *r, const struct xml_node *parent, size_t limit, S3__Pair ***tags, size_t *count)
{
    *count = 0;
    if ((*tags = s3_alloc(r, limit * sizeof(S3__Pair *))) == NULL)
        return false;
    for (const struct xml_node *node = parent->child; node != NULL; node = node->next) {
        S3__Pair *tag = add_tag(r, *tags, count, limit);
        if (tag == NULL)
            return false;
        tag->name = xml_child_text(node, "Key");
        tag->value = xml_child_text(node, "Value");
        if (strcmp(node->name, "Tag") != 0 || tag->name == NULL || tag->value == NULL)
            return s3_fail(r, S3_MALFORMED_XML);
    }
    return sort_and_validate(r, *tags, *count);
}

bool s3_tags_of_document(struct s3_request *r, struct bytes document, size_t limit, S3__Pair ***tags, size_t *count)
{
    struct xml_node *root;

    if (xml_parse(&r->arena, document, &root) != 0 || strcmp(root->name, "Tagging") != 0 || xml_count(root, "TagSet") != 1)
        return s3_fail(r, S3_MALFORMED_XML);
    return s3_tags_of_element(r, xml_child(root, "TagSet"), limit, tags, count);
}

static bool decode(struct s3_request *r, struct bytes text, char **out)
{
    size_t n;

    if ((*out = s3_alloc(r, text.n + 1)) == NULL)
        return false;
    if (http_percent_decode(text, true, *out, &n) != 0)
        return s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-tagging must be encoded like the query of a URL.");
    (*out)[n] = '\0';
    return true;
}

bool s3_tags_of_header(struct s3_request *r, struct bytes value, S3__Pair ***tags, size_t *count)
{
    struct bytes field, name;

    *count = 0;
    if ((*tags = s3_alloc(r, S3_OBJECT_TAGS_MAX * sizeof(S3__Pair *))) == NULL)
        return false;
    while (bytes_split(&value, '&', &field)) {
        if (field.n == 0 || !bytes_split(&field, '=', &name))
            continue;
        S3__Pair *tag = add_tag(r, *tags, count, S3_OBJECT_TAGS_MAX);
        if (tag == NULL || !decode(r, name, &tag->name) || !decode(r, field, &tag->value))
            return false;
    }
    return sort_and_validate(r, *tags, *count);
}

void s3_send_tags(struct s3_request *r, S3__Pair *const *tags, size_t count)
{
    struct xml_writer w;

    xml_begin(&w, "Tagging");
    xml_open(&w, "TagSet");
    for (size_t i = 0; i < count; i++) {
        xml_open(&w, "Tag");
        xml_text(&w, "Key", tags[i]->name);
        xml_text(&w, "Value", tags[i]->value);
        xml_close(&w, "Tag");
    }
    xml_close(&w, "TagSet");
    xml_send(r, &w);
}
