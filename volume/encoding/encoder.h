/* The encoder writes a replica's live records into a new shard set (DESIGN.md, step 2). */
#ifndef DFS_VOLUME_ENCODING_ENCODER_H
#define DFS_VOLUME_ENCODING_ENCODER_H

#include "volume/encoding/content_plan.h"

/* Returns 0 when every holder has committed its shard; job->set is then complete, except for its table.  Otherwise it returns an
 * error of content_plan_make() or of a call, and job->why may say more.  Blocks. */
int encoder_run(struct coding_job *job, const struct encode_source *source);

#endif
