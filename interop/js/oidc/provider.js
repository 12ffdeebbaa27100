// An OpenID Connect provider that issues JWT access tokens for the client credentials grant, and for users of the
// console. Any user can log in with any password, and its only group is the part of its name after a hyphen.
// Arguments: the directory with the installed packages, the port, and the URLs of consoles.
'use strict'

const { generateKeyPairSync } = require('crypto')
const { createRequire } = require('module')
const { pathToFileURL } = require('url')

const [dir, port, ...consoles] = process.argv.slice(2)
const client = (id) => ({
  client_id: id, client_secret: `${id}-secret`, grant_types: ['client_credentials'], redirect_uris: [], response_types: [],
})
const consoleClient = { grant_types: ['authorization_code', 'refresh_token'], redirect_uris: consoles }
const consoleClients = consoles.length === 0 ? [] : [
  { ...consoleClient, client_id: 'console', client_secret: 'console-secret' },
  { ...consoleClient, client_id: 'public-console', token_endpoint_auth_method: 'none' },
]

import(pathToFileURL(createRequire(dir + '/').resolve('oidc-provider'))).then(({ default: Provider }) => {
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })
  new Provider(`http://127.0.0.1:${port}`, {
    clients: [client('orders'), client('other-audience'), ...consoleClients],
    jwks: { keys: [key] },
    ttl: { ClientCredentials: 3600, AccessToken: 20 },
    pkce: { required: () => true },
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    extraTokenClaims: (ctx, { accountId }) => accountId && { groups: accountId.split('-').slice(1) },
    features: {
      devInteractions: { enabled: consoles.length > 0 },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        defaultResource: () => 'urn:kafka',
        getResourceServerInfo: (ctx, resource, { clientId }) => ({
          scope: 'kafka', accessTokenFormat: 'jwt', audience: clientId === 'other-audience' ? 'billing' : 'kafka',
        }),
      },
    },
  }).listen(Number(port), '127.0.0.1')
  process.on('SIGTERM', () => process.exit(0))
})
