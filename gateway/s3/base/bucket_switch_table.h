/* The settings of a bucket that are on or off, and that the holder stores without a check.  A new one needs its field and its
 * Setting in net/pb/s3.proto, a row here, and its option in conf/option_table.c.  Then the holder stores it, `dfs s3 bucket` sets
 * it and shows it with -json, a section [bucket] declares it, and a restore keeps it. */
#ifndef DFS_GATEWAY_S3_BASE_BUCKET_SWITCH_TABLE_H
#define DFS_GATEWAY_S3_BASE_BUCKET_SWITCH_TABLE_H

/* X(Setting, name of the option and of the declaration, name in JSON, field of Bucket, whether that field means "off") */
#define BUCKET_SWITCH_TABLE(X)                                                                                                     \
    X(TRASH_REQUESTS, "trashRequests", "TrashRequests", denies_trash_requests, true)                                               \
    X(IMPLICIT_DIRS, "implicitDirs", "ImplicitDirs", has_implicit_dirs, false)

enum bucket_switch_index {
#define X(setting, name, json_name, field, is_inverted) SWITCH_##setting,
    BUCKET_SWITCH_TABLE(X)
#undef X
        BUCKET_SWITCHES
};

#endif
