/* The files of one export of MinIO, read into memory from a ZIP file or from the directory into which that was unpacked.  Nothing
 * is ever written to a disk, because both kinds of export have secrets.  libzip is loaded only for a ZIP file.
 * Main thread; it blocks. */
#ifndef DFS_CLI_S3_IMPORT_EXPORT_H
#define DFS_CLI_S3_IMPORT_EXPORT_H

#include "needle/bytes.h"

#define EXPORT_BYTES_MAX (128u << 20) /* of all files, unpacked */
#define EXPORT_ZIP_MAX   (64u << 20)  /* of the ZIP file itself */
#define EXPORT_FILES_MAX 200000u
#define EXPORT_WHY_MAX   512u
#define EXPORT_IAM_DIR   "iam-assets"

/* Only the last directory of a file's path counts, so an export may have been unpacked into a directory and packed again.
 * Hidden files, and those that are neither .json nor .xml, are skipped. */
struct export_file {
    char *dir;            /* EXPORT_IAM_DIR, the name of a bucket, or "" */
    char *name;           /* "users.json" */
    struct bytes content; /* followed by a NUL, and without a byte order mark */
};

/* Zeroed, it is empty.  The files are sorted by directory and name. */
struct minio_export {
    const char *path; /* as the operator has named it; NULL: there is no such export */
    struct export_file *files;
    size_t count, cap;
    uint64_t bytes;
};

/* Fills an empty export.  `path` is borrowed, and may be - for standard input.  Returns 0, or a code with a line in `why`, which
 * names the path and quotes no content.  export_release() follows either. */
int export_read(struct minio_export *e, const char *path, char why[EXPORT_WHY_MAX]);
/* The content of a file, which lives as long as the export; p == NULL if there is none. */
struct bytes export_find(const struct minio_export *e, const char *dir, const char *name);
/* Moves the files of the IAM export from `e` into `iam`, which is empty.  One directory may have both exports.  DFS_ENOMEM. */
int export_take_iam(struct minio_export *e, struct minio_export *iam);
/* Leaves the export empty. */
void export_release(struct minio_export *e);

#endif
