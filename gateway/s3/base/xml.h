/* Reads the XML of requests and writes that of responses.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_BASE_XML_H
#define DFS_GATEWAY_S3_BASE_XML_H

#include "gateway/s3/base/names.h"
#include "gateway/s3/base/request.h"
#include "net/text/text_buffer.h"

#define XML_DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
#define XML_DEPTH_MAX 16u
#define XML_ELEMENTS_MAX 100000u

/* An element.  Attributes, namespaces and the text between child elements are dropped. */
struct xml_node {
    char *name;
    char *text; /* "" if it has none, or has children */
    struct xml_node *child, *next;
};

/* Parses a document into an arena.  DFS_EINVAL: it is malformed, has a DOCTYPE, or is past a limit.  DFS_ENOMEM. */
int xml_parse(struct arena *a, struct bytes document, struct xml_node **root);
/* The root of the request's document, which must have this name.  Returns NULL after it has responded with MalformedXML. */
struct xml_node *xml_document(struct s3_request *r, const char *name);
/* Checks that the element has no text, and only children with these names.  Only a name that ends with '+' may be repeated.  The
 * element may be NULL.  Responds with MalformedXML, or with NotImplemented for a feature of AWS that the gateway lacks. */
bool xml_has_only(struct s3_request *r, const struct xml_node *parent, const char *const *names);
/* The first child of that name, or NULL.  The parent may be NULL. */
struct xml_node *xml_child(const struct xml_node *parent, const char *name);
/* The next sibling with the same name, or NULL. */
struct xml_node *xml_next(const struct xml_node *node);
/* The text of the first child of that name, or NULL. */
char *xml_child_text(const struct xml_node *parent, const char *name);
/* The number of children of that name. */
size_t xml_count(const struct xml_node *parent, const char *name);

/* A response's document.  Memory errors are reported by xml_send(). */
struct xml_writer {
    struct text_buffer text;
    const char *root;
};

/* Initialises the writer with the declaration and the root's opening tag, which has S3's namespace. */
void xml_begin(struct xml_writer *w, const char *root);
/* The same with the namespace of STS. */
void xml_begin_sts(struct xml_writer *w, const char *root);

/* Markup, or text that needs no escape.  It is inline, so that a literal is copied without a call. */
static inline void xml_raw(struct xml_writer *w, struct bytes more)
{
    struct text_buffer *t = &w->text;

    if (more.n == 0 || t->failed || more.n >= t->cap - t->len) {
        text_append(t, more);
        return;
    }
    char *end = mempcpy(t->data + t->len, more.p, more.n);
    t->len += more.n;
    *end = '\0';
}

/* Makes room for so many more bytes, if memory allows.  The document may still grow beyond that. */
void xml_reserve(struct xml_writer *w, size_t bytes);
/* A tag alone. */
void xml_open(struct xml_writer *w, const char *name);
void xml_close(struct xml_writer *w, const char *name);
/* Text alone.  It is escaped, and U+FFFD stands for each byte that is not UTF-8 and each character that XML 1.0 forbids. */
void xml_content(struct xml_writer *w, struct bytes text);
/* The same for a key or a part of one, which a client may send back, and which would name another object if it were changed.  So as
 * at AWS, forbidden characters stay, and a strict parser then needs encoding-type=url. */
void xml_key_content(struct xml_writer *w, const char *key);
/* <Key>key</Key>, with the same rule. */
void xml_key(struct xml_writer *w, const char *key);
/* A whole element. */
void xml_text(struct xml_writer *w, const char *name, const char *text);
void xml_bytes(struct xml_writer *w, const char *name, struct bytes text);
void xml_number(struct xml_writer *w, const char *name, uint64_t value);
void xml_bool(struct xml_writer *w, const char *name, bool value);
void xml_time(struct xml_writer *w, const char *name, uint64_t unix_ms);
/* A whole element that repeats unchecked input.  It is truncated a little beyond the length of the longest key. */
void xml_echo(struct xml_writer *w, const char *name, const char *input);
/* <name><ID>owner</ID><DisplayName>owner</DisplayName></name> */
void xml_owner(struct xml_writer *w, const char *name, const char *owner);
/* Closes the root, ends the response that s3_begin() has started, and releases the writer. */
void xml_send(struct s3_request *r, struct xml_writer *w);

#define ISO_TIME_BYTES 24u
/* "2026-12-26T18:47:29.000Z".  Any thread. */
void iso_time_format(uint64_t unix_ms, char out[ISO_TIME_BYTES + 1]);
/* The same form, with any fraction or none, and with Z or an offset.  DFS_EINVAL.  Any thread. */
int iso_time_parse(struct bytes text, uint64_t *unix_ms);

#endif
