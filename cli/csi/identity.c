/* Reports the name, the version and the services of the driver. */
#include "cli/csi/identity.h"

#include "needle/check.h"
#include "net/sys/log.h"
#include "net/version.h"

/* Every persistent volume names its driver, so this can never change. */
static char driver_name[] = "dfs.csi";

static enum grpc_status get_plugin_info(struct csi_call *call)
{
    return csi_reply(call, CSI_MESSAGE(PluginInfo, plugin_info, .name = driver_name, .vendor_version = (char *)DFS_VERSION));
}

static enum grpc_status get_plugin_capabilities(struct csi_call *call)
{
    Csi__Capability *list[] = {
        CSI_CAPABILITY(feature, CSI__PLUGIN_SERVICE__CONTROLLER_SERVICE),
        CSI_CAPABILITY(volume_expansion, CSI__EXPANSION__ONLINE),
    };

    return csi_reply(call, CSI_MESSAGE(Capabilities, capabilities, .n_capabilities = ARRAY_LEN(list), .capabilities = list));
}

/* The cluster is not asked, because restarting the driver would not end an outage. */
static enum grpc_status probe(struct csi_call *)
{
    return GRPC_OK;
}

static enum grpc_status get_registration(struct csi_call *call)
{
    char *version = (char *)"1.0.0";

    return csi_reply(call, CSI_MESSAGE(Registration, registration, .type = (char *)"CSIPlugin", .name = driver_name,
                                       .n_supported_versions = 1, .supported_versions = &version));
}

static enum grpc_status note_registration(struct csi_call *call)
{
    const Csi__RegistrationStatus *status = call->request;

    if (status->plugin_registered)
        log_info("kubelet has registered the driver");
    else
        log_error("kubelet cannot register the driver: %s", status->error);
    return GRPC_OK;
}

const struct csi_method csi_identity_methods[] = {
    {.path = "/csi.v1.Identity/GetPluginInfo", .request_type = &csi__empty__descriptor, .run = get_plugin_info},
    {.path = "/csi.v1.Identity/GetPluginCapabilities", .request_type = &csi__empty__descriptor, .run = get_plugin_capabilities},
    {.path = "/csi.v1.Identity/Probe", .request_type = &csi__empty__descriptor, .run = probe},
    {.path = NULL},
};

const struct csi_method csi_registration_methods[] = {
    {.path = "/pluginregistration.Registration/GetInfo", .request_type = &csi__empty__descriptor, .run = get_registration},
    {.path = "/pluginregistration.Registration/NotifyRegistrationStatus",
     .request_type = &csi__registration_status__descriptor,
     .run = note_registration},
    {.path = NULL},
};
