/* Generates the id and the secret of an access key.  Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_CREDENTIALS_H
#define DFS_GATEWAY_S3_BASE_CREDENTIALS_H

/* The lengths are those of AWS, which some clients check. */
#define S3_ID_CHARS 20u
#define S3_SECRET_CHARS 40u

/* Only letters and digits, so that neither needs quoting in a shell or a URL. */
struct s3_credentials {
    char id[S3_ID_CHARS + 1], secret[S3_SECRET_CHARS + 1];
};

/* Generates a random id and secret. */
void s3_credentials_generate(struct s3_credentials *out);

#endif
