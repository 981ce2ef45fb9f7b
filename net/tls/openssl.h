/* OpenSSL 3, loaded when the first certificate is needed.  Linked as usual it costs every process 2 MB and 2 ms, with TLS
 * or without.  Calls are written ossl.SSL_new(...); that also works for the library's macros that stand for one call. */
#ifndef DFS_NET_TLS_OPENSSL_H
#define DFS_NET_TLS_OPENSSL_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#define OPENSSL_CALLS(X) \
    X(ASN1_INTEGER_set_uint64) X(ASN1_STRING_to_UTF8) X(ASN1_TIME_to_tm) X(BIO_clear_flags) X(BIO_ctrl) X(BIO_free) \
    X(BIO_get_data) X(BIO_get_new_index) X(BIO_meth_new) X(BIO_meth_set_ctrl) X(BIO_meth_set_read) X(BIO_meth_set_write) \
    X(BIO_new) X(BIO_new_fd) X(BIO_new_file) X(BIO_s_secmem) X(BIO_set_data) X(BIO_set_flags) X(BIO_set_init) X(CRYPTO_free) \
    X(CRYPTO_secure_malloc_init) X(CRYPTO_set_mem_functions) X(ERR_clear_error) X(ERR_peek_error) X(ERR_peek_last_error) \
    X(ERR_reason_error_string) X(EVP_PKEY_Q_keygen) X(EVP_PKEY_free) X(EVP_sha256) X(OPENSSL_init_ssl) X(OPENSSL_sk_num) \
    X(OPENSSL_sk_value) X(PEM_read_bio_PrivateKey) X(PEM_read_bio_X509) X(PEM_write_bio_PrivateKey) X(PEM_write_bio_X509) \
    X(SSL_CTX_check_private_key) X(SSL_CTX_ctrl) X(SSL_CTX_free) X(SSL_CTX_get0_certificate) X(SSL_CTX_get_cert_store) \
    X(SSL_CTX_load_verify_file) X(SSL_CTX_new) X(SSL_CTX_set_alpn_protos) X(SSL_CTX_set_alpn_select_cb) \
    X(SSL_CTX_set_cert_verify_callback) X(SSL_CTX_set_cipher_list) X(SSL_CTX_set_ciphersuites) \
    X(SSL_CTX_set_default_verify_paths) X(SSL_CTX_set_num_tickets) X(SSL_CTX_set_options) X(SSL_CTX_set_verify) \
    X(SSL_CTX_use_PrivateKey) X(SSL_CTX_use_certificate_chain_file) X(SSL_ctrl) X(SSL_do_handshake) X(SSL_free) \
    X(SSL_get0_peer_certificate) X(SSL_get_error) X(SSL_get_ex_data) X(SSL_get_ex_data_X509_STORE_CTX_idx) \
    X(SSL_get_verify_result) X(SSL_get_wbio) X(SSL_has_pending) X(SSL_new) X(SSL_peek_ex) X(SSL_read_ex) \
    X(SSL_select_next_proto) X(SSL_set_accept_state) X(SSL_set_bio) X(SSL_set_connect_state) X(SSL_set_ex_data) \
    X(SSL_set_options) X(SSL_set_wfd) X(SSL_shutdown) X(SSL_write_ex) X(TLS_method) X(X509V3_EXT_nconf_nid) X(X509V3_set_ctx) \
    X(X509_EXTENSION_free) X(X509_NAME_ENTRY_get_data) X(X509_NAME_add_entry_by_NID) X(X509_NAME_get_entry) \
    X(X509_NAME_get_index_by_NID) X(X509_STORE_CTX_free) X(X509_STORE_CTX_get0_cert) X(X509_STORE_CTX_get0_chain) \
    X(X509_STORE_CTX_get_error) X(X509_STORE_CTX_get_ex_data) X(X509_STORE_CTX_init) X(X509_STORE_CTX_new) \
    X(X509_STORE_CTX_set_error) X(X509_STORE_CTX_set_purpose) X(X509_STORE_set_flags) X(X509_add_ext) X(X509_check_host) \
    X(X509_check_ip_asc) X(X509_check_private_key) X(X509_free) X(X509_get0_notAfter) X(X509_get0_notBefore) \
    X(X509_get_ext_by_NID) X(X509_get_serialNumber) X(X509_get_subject_name) X(X509_getm_notAfter) X(X509_getm_notBefore) \
    X(X509_new) X(X509_set_issuer_name) X(X509_set_pubkey) X(X509_set_version) X(X509_sign) X(X509_time_adj_ex) \
    X(X509_verify_cert) X(X509_verify_cert_error_string) X(X509_get_issuer_name) X(X509_NAME_get_text_by_NID) \
    X(SSL_CIPHER_get_kx_nid) X(SSL_CIPHER_get_name) X(SSL_CIPHER_standard_name) X(SSL_CTX_get_ciphers)

struct openssl_calls {
#define OPENSSL_MEMBER(name) __typeof__(&(name)) (name);
    OPENSSL_CALLS(OPENSSL_MEMBER)
};
extern struct openssl_calls ossl;

/* Fills ossl, once.  NULL, or why it cannot.  Main thread. */
const char *openssl_load(void);
/* The private key of a PEM file without a passphrase, of which no copy stays in memory that is dumped.  NULL: it cannot be read. */
EVP_PKEY *openssl_read_key(int fd);
/* Why the last call of this thread failed, as a static text.  Empties the thread's queue of errors. */
const char *openssl_reason(void);

#endif
