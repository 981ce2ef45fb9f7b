/* Builds the tree of xml.h with expat. */
#include <expat.h>

#include "gateway/s3/base/xml.h"
#include "needle/err.h"

#define ATTRIBUTES_MAX 8u /* with namespace declarations */
#define TAG_BYTES_MAX 4096u

struct reader {
    XML_Parser parser;
    struct arena *arena;
    struct xml_node top;                      /* the parent of the root */
    struct xml_node *open[XML_DEPTH_MAX + 1]; /* the elements that have begun and not ended, after `top` */
    struct xml_node *last[XML_DEPTH_MAX + 1]; /* the newest child of each */
    uint32_t depth, elements;
    struct text_buffer text;
    int rc;
};

static void stop(struct reader *x, int rc)
{
    x->rc = rc;
    XML_StopParser(x->parser, XML_FALSE);
}

static void on_start(void *arg, const char *name, const char **)
{
    struct reader *x = arg;
    const char *colon = strrchr(name, ':');

    if (x->depth == XML_DEPTH_MAX || x->elements++ == XML_ELEMENTS_MAX ||
        XML_GetSpecifiedAttributeCount(x->parser) > 2 * (int)ATTRIBUTES_MAX) {
        stop(x, DFS_EINVAL);
        return;
    }
    struct xml_node *node = arena_alloc(x->arena, sizeof *node);
    if (node == NULL || (node->name = arena_text(x->arena, bytes_str(colon != NULL ? colon + 1 : name))) == NULL) {
        stop(x, DFS_ENOMEM);
        return;
    }
    *(x->last[x->depth] != NULL ? &x->last[x->depth]->next : &x->open[x->depth]->child) = node;
    x->last[x->depth++] = node;
    x->open[x->depth] = node;
    x->last[x->depth] = NULL;
    x->text.len = 0;
}

static void on_text(void *arg, const char *text, int n)
{
    struct reader *x = arg;

    text_append(&x->text, bytes_of(text, (size_t)n));
}

static void on_end(void *arg, const char *)
{
    struct reader *x = arg;

    if (x->rc != 0) /* expat reports the end of an empty element even after a stop at its start */
        return;
    struct xml_node *node = x->open[x->depth--];
    node->text = arena_text(x->arena, bytes_of(x->text.data, node->child == NULL ? x->text.len : 0));
    if (node->text == NULL || x->text.failed)
        stop(x, DFS_ENOMEM);
}

static void on_doctype(void *arg, const char *, const char *, const char *, int)
{
    stop(arg, DFS_EINVAL);
}

/* expat collects all attributes of a tag before it reports the tag, in many times their size. */
static bool has_long_tag(struct bytes document)
{
    const char *end = document.p + document.n;

    for (const char *at = document.p, *next; at < end; at = next) {
        uint32_t assignments = 0;

        next = memchr(at + 1, '<', (size_t)(end - at - 1));
        next = next != NULL ? next : end;
        if ((size_t)(next - at) > TAG_BYTES_MAX)
            for (const char *c = at; c < next; c++)
                assignments += *c == '=';
        if (assignments > TAG_BYTES_MAX)
            return true;
    }
    return false;
}

int xml_parse(struct arena *a, struct bytes document, struct xml_node **root)
{
    struct reader x = {.arena = a};

    /* Only UTF-16 has zero bytes, and has_long_tag() cannot read that. */
    if (document.n == 0 || document.n > S3_DOCUMENT_MAX || memchr(document.p, 0, document.n) != NULL || has_long_tag(document))
        return DFS_EINVAL;
    x.parser = XML_ParserCreate(NULL);
    if (x.parser == NULL)
        return DFS_ENOMEM;
    x.open[0] = &x.top;
    XML_SetUserData(x.parser, &x);
    XML_SetElementHandler(x.parser, on_start, on_end);
    XML_SetCharacterDataHandler(x.parser, on_text);
    XML_SetStartDoctypeDeclHandler(x.parser, on_doctype);
    if (XML_Parse(x.parser, document.p, (int)document.n, XML_TRUE) != XML_STATUS_OK && x.rc == 0)
        x.rc = XML_GetErrorCode(x.parser) == XML_ERROR_NO_MEMORY ? DFS_ENOMEM : DFS_EINVAL;
    XML_ParserFree(x.parser);
    text_release(&x.text);
    if (x.rc == 0)
        *root = x.top.child;
    return x.rc;
}

static struct xml_node *first_named(struct xml_node *node, const char *name)
{
    while (node != NULL && strcmp(node->name, name) != 0)
        node = node->next;
    return node;
}

struct xml_node *xml_child(const struct xml_node *parent, const char *name)
{
    return parent != NULL ? first_named(parent->child, name) : NULL;
}

struct xml_node *xml_next(const struct xml_node *node)
{
    return first_named(node->next, node->name);
}

char *xml_child_text(const struct xml_node *parent, const char *name)
{
    const struct xml_node *child = xml_child(parent, name);

    return child != NULL ? child->text : NULL;
}

size_t xml_count(const struct xml_node *parent, const char *name)
{
    size_t count = 0;

    for (const struct xml_node *child = xml_child(parent, name); child != NULL; child = xml_next(child))
        count++;
    return count;
}
