// An OIDC provider at http://127.0.0.1:PORT.  It gives each of its two clients tokens for the audience "dfs", with the client's id
// as their subject.  The arguments are the port and the algorithm.
import {generateKeyPairSync} from 'node:crypto';
import Provider from 'oidc-provider';

const [port, alg] = process.argv.slice(2);
const keys = [generateKeyPairSync('rsa', {modulusLength: 2048}), generateKeyPairSync('ec', {namedCurve: 'P-256'})];

new Provider(`http://127.0.0.1:${port}`, {
  clients: ['system:serviceaccount:prod:app', 'system:serviceaccount:test:app'].map(client_id => ({
    client_id, client_secret: 'made-up', token_endpoint_auth_method: 'client_secret_post', grant_types: ['client_credentials'],
    redirect_uris: [], response_types: [],
  })),
  jwks: {keys: keys.map(x => x.privateKey.export({format: 'jwk'}))},
  features: {
    clientCredentials: {enabled: true},
    devInteractions: {enabled: false},
    resourceIndicators: {
      defaultResource: () => 'urn:dfs',
      getResourceServerInfo: () => ({scope: 's3', audience: 'dfs', accessTokenFormat: 'jwt', jwt: {sign: {alg}}}),
    },
  },
}).listen(Number(port), '127.0.0.1');
