/* The XML of S3 requests, and the times in it.  A document stays within the limits, its texts survive writing and reading them
 * again, and no text can add markup to a response. */
#include "gateway/s3/base/xml.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void copy(struct xml_writer *w, const struct xml_node *node, uint32_t depth)
{
    CHECK(depth <= XML_DEPTH_MAX && (node->child == NULL || node->text[0] == '\0'));
    xml_open(w, "n");
    xml_content(w, bytes_str(node->text));
    for (const struct xml_node *child = node->child; child != NULL; child = child->next)
        copy(w, child, depth + 1);
    xml_close(w, "n");
}

static void compare(const struct xml_node *a, const struct xml_node *b)
{
    for (; a != NULL && b != NULL; a = a->next, b = b->next) {
        CHECK(strcmp(a->text, b->text) == 0);
        compare(a->child, b->child);
    }
    CHECK(a == NULL && b == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct xml_writer copied = {0}, escaped = {0};
    struct arena arena = {0};
    struct xml_node *root, *again;
    char text[ISO_TIME_BYTES + 1];
    uint64_t ms, ms_again;

    if (xml_parse(&arena, bytes_of(data, size), &root) == 0) {
        copy(&copied, root, 1);
        CHECK(xml_parse(&arena, bytes_of(copied.text.data, copied.text.len), &again) == 0);
        compare(root, again);
    }
    xml_content(&escaped, bytes_of(data, size));
    CHECK(size == 0 || (strlen(escaped.text.data) == escaped.text.len && strpbrk(escaped.text.data, "<>") == NULL));
    if (iso_time_parse(bytes_of(data, size), &ms) == 0) {
        iso_time_format(ms, text);
        CHECK(iso_time_parse(bytes_str(text), &ms_again) == 0 && (ms_again == ms || strncmp(text, "9999-12-31", 10) == 0));
    }
    text_release(&copied.text);
    text_release(&escaped.text);
    arena_release(&arena);
    return 0;
}
