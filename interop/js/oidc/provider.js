// An OpenID Connect provider that issues JWT access tokens for the client credentials grant.
// Arguments: the directory with the installed packages, and the port.
'use strict'

const { generateKeyPairSync } = require('crypto')
const { createRequire } = require('module')
const { pathToFileURL } = require('url')

const [dir, port] = process.argv.slice(2)
const client = (id) => ({
  client_id: id, client_secret: `${id}-secret`, grant_types: ['client_credentials'], redirect_uris: [], response_types: [],
})

import(pathToFileURL(createRequire(dir + '/').resolve('oidc-provider'))).then(({ default: Provider }) => {
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })
  new Provider(`http://127.0.0.1:${port}`, {
    clients: [client('orders'), client('other-audience')],
    jwks: { keys: [key] },
    ttl: { ClientCredentials: 3600 },
    features: {
      devInteractions: { enabled: false },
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
