/* Listing a bucket's trash, and restoring one version from it.  gateway/s3/ui/DESIGN.md describes the requests and their rights. */
#ifndef DFS_GATEWAY_S3_API_TRASH_H
#define DFS_GATEWAY_S3_API_TRASH_H

#include "gateway/s3/base/request.h"
#include "gateway/s3/base/xml.h"

/* The handler of both, by the conventions of request.h. */
void s3_use_trash(struct s3_request *r);
/* Writes the elements that say who has deleted a version.  Other keys may belong to other tenants, so only an admin learns their
 * names. */
void s3_write_remover(const struct s3_request *r, struct xml_writer *w, const S3__Remover *remover);

#endif
