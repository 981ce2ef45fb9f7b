/* The names that clients, volume servers and masters share for an upload without a file id. */
#ifndef DFS_NET_SUBMIT_H
#define DFS_NET_SUBMIT_H

/* The route of a volume server. */
#define SUBMIT_PATH "/submit"
/* The "fid" claim of a token that permits such uploads.  No master issues it. */
#define SUBMIT_CLAIM "submit"
/* In the response to a client's write: this server has the route. */
#define SUBMIT_OFFER_HEADER "X-Dfs-Submit"
/* In the response to such an upload: the id of the new file. */
#define SUBMIT_FID_HEADER "X-Dfs-Fid"
/* The call with which a volume server gets the ids.  It has the messages of Assign.  It is a method of its own so that a master
 * which would not check the client's address does nothing at all. */
#define SUBMIT_ASSIGN_METHOD "/dfs_pb.Uploads/Assign"

#endif
