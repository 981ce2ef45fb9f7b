/* Parses volume ids, sizes and the parameters of a storage class. */
#include "cli/csi/volume_spec.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "net/text/ascii.h"

#define ID_MAX              128u /* the specification's limit for a string */
#define NAME_HASH_BYTES     20u
#define DEFAULT_FILE_SYSTEM "kubernetes"
#define DEFAULT_MODE        0755u
#define RESERVED_PREFIX     "csi.storage.k8s.io/" /* of the parameters that Kubernetes adds */

enum grpc_status volume_spec_from_id(struct csi_call *call, const char *id, struct volume_spec *out)
{
    size_t slash = strcspn(id, "/");

    *out = (struct volume_spec){0};
    if (id[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the volume id is missing");
    if (id[slash] == '/' && slash <= FS_SYSTEM_NAME_MAX)
        memcpy(out->file_system, id, slash);
    if (!fs_is_valid_name(out->file_system) || !fs_is_valid_subvolume_name(id + slash + 1))
        return csi_fail(call, GRPC_NOT_FOUND, "the volume id '%.200s' does not name a subvolume", id);
    snprintf(out->subvolume, sizeof out->subvolume, "%s", id + slash + 1);
    snprintf(out->id, sizeof out->id, "%s", id);
    return GRPC_OK;
}

enum grpc_status volume_spec_set_size(struct csi_call *call, const Csi__CapacityRange *range, struct volume_spec *spec)
{
    int64_t required = range != NULL ? range->required_bytes : 0;
    int64_t limit = range != NULL ? range->limit_bytes : 0;

    if (required < 0 || (limit != 0 && limit < required))
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the required size is negative, or above the limit");
    spec->required_bytes = (uint64_t)required;
    spec->limit_bytes = limit != 0 ? (uint64_t)limit : UINT64_MAX;
    spec->quota_bytes = (uint64_t)(required != 0 ? required : limit);
    return GRPC_OK;
}

static bool parse_mode(const char *text, uint32_t *out)
{
    size_t digits = strspn(text, "01234567");

    *out = (uint32_t)strtoul(text, NULL, 8);
    return (digits == 3 || digits == 4) && text[digits] == '\0';
}

static enum grpc_status apply_parameter(struct csi_call *call, const char *key, const char *value, struct volume_spec *spec)
{
    bool is_valid = true;

    if (strcmp(key, "fileSystem") == 0) {
        is_valid = fs_is_valid_name(value);
        snprintf(spec->file_system, sizeof spec->file_system, "%s", value);
    } else if (strcmp(key, "files") == 0) {
        is_valid = bytes_u64(bytes_str(value), &spec->quota_files);
    } else if (strcmp(key, "mode") == 0) {
        is_valid = parse_mode(value, &spec->mode);
    } else if (strncmp(key, RESERVED_PREFIX, strlen(RESERVED_PREFIX)) != 0) {
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.100s'; there are fileSystem, files and mode", key);
    }
    if (!is_valid)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the parameter %s cannot be '%.100s'; see `man dfs-csi`", key, value);
    return GRPC_OK;
}

/* The name is NAMESPACE.CLAIM.VOLUME, so that the subvolume of a deleted claim can be found.  The last part makes it unique, and is
 * replaced by its hash if it cannot be used.  The others are cut to fit. */
static void choose_name(const Csi__CreateRequest *request, struct volume_spec *spec)
{
    const char *space = csi_map_get(request->parameters, request->n_parameters, RESERVED_PREFIX "pvc/namespace");
    const char *claim = csi_map_get(request->parameters, request->n_parameters, RESERVED_PREFIX "pvc/name");
    const char *unique = request->name;
    size_t room = ID_MAX - strlen(spec->file_system) - 1;
    char hex[2 * NAME_HASH_BYTES + 1];
    char *name = spec->subvolume;

    if (!fs_is_valid_subvolume_name(unique) || strlen(unique) >= room) {
        unsigned char hash[crypto_hash_sha256_BYTES];

        crypto_hash_sha256(hash, (const unsigned char *)unique, strlen(unique));
        unique = sodium_bin2hex(hex, sizeof hex, hash, NAME_HASH_BYTES);
    }
    snprintf(name, room - strlen(unique), "%s.%s", space, claim);
    size_t used = fs_is_valid_subvolume_name(name) ? strlen(name) : 0;
    snprintf(name + used, sizeof spec->subvolume - used, "%s%s", used != 0 ? "." : "", unique);
    CHECK(fs_is_valid_subvolume_name(name) && strlen(name) <= room);
}

enum grpc_status volume_spec_from_request(struct csi_call *call, const Csi__CreateRequest *request, struct volume_spec *out)
{
    *out = (struct volume_spec){.file_system = DEFAULT_FILE_SYSTEM, .mode = DEFAULT_MODE};
    if (request->name[0] == '\0')
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "the name is missing");
    if (request->volume_content_source != NULL || request->n_mutable_parameters != 0)
        return csi_fail(call, GRPC_INVALID_ARGUMENT, "data sources and volume attributes classes are not supported");
    for (size_t i = 0; i < request->n_parameters; i++) {
        enum grpc_status status = apply_parameter(call, request->parameters[i]->key, request->parameters[i]->value, out);

        if (status != GRPC_OK)
            return status;
    }
    choose_name(request, out);
    snprintf(out->id, sizeof out->id, "%s/%s", out->file_system, out->subvolume);
    return volume_spec_set_size(call, request->capacity_range, out);
}
