/* What the files that read the declarations of S3 share.  Main thread. */
#ifndef DFS_CONF_PROVISION_S3_READER_H
#define DFS_CONF_PROVISION_S3_READER_H

#include "conf/provision/sections.h"
#include "gateway/s3/provision/declarations.h"

#define ALL_BUCKETS             "*"
#define ALL_BUCKETS_IS_A_POLICY "a right to all buckets is stored as the key's policy, so a key has only one of them"

/* The `reader` of sections.h. */
struct s3_reader {
    struct s3_declarations *out;
    uint32_t section;  /* the index of its declaration; for a rule, that of its bucket */
    const char *where; /* of the section of a rule */
    bool is_full;      /* a declaration did not fit, which has been reported */
};

/* s3_reader.c.  The declaration of the present section; it moves when another is added. */
struct s3_declaration *s3_section_of(void *reader);
/* `key` and `bucket` are NULL if the kind has none.  Returns NULL if nothing like it is declared. */
struct s3_declaration *s3_find_declaration(const struct s3_declarations *all, enum s3_declared_kind kind, const char *key,
                                           const char *bucket);
/* Appends a declaration, with copies of its place and its bucket's name.  Unless it is a right, it is the present section. */
int s3_add_declaration(struct s3_reader *r, struct s3_declaration d);
/* Copies a text into the declarations. */
int s3_keep_text(void *reader, struct bytes text, char **out);
/* Reads the file that the line names, which must be text of at most `max` bytes, into the declarations. */
int s3_keep_file(const struct line *l, size_t max, char **out);
/* Notes that the line declares this setting of the present section. */
int s3_declare_setting(void *reader, S3__Setting setting, const char *where);
/* line_read_switch() for a field of a message. */
int s3_read_switch(const struct line *l, protobuf_c_boolean *out);

/* The settings `policy`, `policyFile` and `policyVariable` of a bucket, a key or a role. */
enum policy_source { POLICY_IS_NONE, POLICY_IN_FILE, POLICY_IN_VARIABLE };
int s3_read_policy(const struct line *l);
/* clang-format off */
#define POLICY_SETTINGS \
    {"policy", s3_read_policy, POLICY_IS_NONE, SETTING_ONCE}, \
    {"policyFile", s3_read_policy, POLICY_IN_FILE, SETTING_ONCE}, \
    {"policyVariable", s3_read_policy, POLICY_IN_VARIABLE, SETTING_ONCE}
/* clang-format on */

/* The kinds of sections, in s3_keys.c, s3_buckets.c and s3_rules.c. */
extern const struct section_kind s3_key_section, s3_role_section, s3_bucket_section, s3_lifecycle_section, s3_cors_section;

#endif
