/* Wraps the content of a write in multipart/form-data, which carries a file name and a MIME type.  Any thread. */
#ifndef DFS_NET_CLIENT_OBJECT_FORM_H
#define DFS_NET_CLIENT_OBJECT_FORM_H

#include "net/client/object_client.h"

struct object_form {
    struct bytes headers;
    struct bytes pieces[3]; /* the content is in the middle */
    char header_text[128], head[1408], tail[48];
};

/* Draws a random boundary.  A name is truncated at about 1000 bytes, a type at 200.  The form must not be moved afterwards. */
void object_form_init(struct object_form *f, const char *name, struct bytes mime);
/* Declares that the content is compressed with gzip, and is to be stored so. */
void object_form_set_gzip(struct object_form *f);
/* Sets the headers and the body of the request, which borrows the form and the content. */
void object_form_attach(struct object_form *f, struct bytes content, struct object_request *req);

#endif
