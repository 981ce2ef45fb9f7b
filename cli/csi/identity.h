/* The methods by which Kubernetes learns what the driver is. */
#ifndef DFS_CLI_CSI_IDENTITY_H
#define DFS_CLI_CSI_IDENTITY_H

#include "cli/csi/csi_server.h"

/* The service Identity, which both roles have. */
extern const struct csi_method csi_identity_methods[];
/* kubelet calls these at every socket in its directory plugins_registry, so a node needs no sidecar that registers it. */
extern const struct csi_method csi_registration_methods[];

/* An entry of a list of capabilities, which lives as long as the enclosing block. */
#define CSI_CAPABILITY(field, value) CSI_MESSAGE(Capability, capability, .field = CSI_MESSAGE(Feature, feature, .type = (value)))

#endif
