/* Translates the files of one bucket in MinIO's export into the settings of a bucket of dfs.  What dfs lacks is left out in the
 * direction that keeps data and grants nothing, and gets a note in the report.  It needs no cluster.  Main thread. */
#ifndef DFS_CLI_S3_IMPORT_BUCKET_SETTINGS_H
#define DFS_CLI_S3_IMPORT_BUCKET_SETTINGS_H

#include "cli/s3/import/import.h"

/* Whether this is one of the files that MinIO exports for every bucket, whatever its settings. */
bool bucket_settings_always_have(const char *file_name);
/* Reads the `count` files of one directory of im->buckets.  The caller frees *out with s3__bucket__free_unpacked(). */
int bucket_settings_read(struct import *im, const struct export_file *files, size_t count, S3__Bucket **out);

#endif
