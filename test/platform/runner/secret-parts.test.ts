import { expect, it } from 'vitest'
import { isGuessable } from '../../../src/platform/runner/node/secret-parts.js'

const STRONG = 'f3a91c07d2b84e65'
const PEM = `-----BEGIN PRIVATE KEY-----\n${STRONG}\nAQIpin==\n-----END PRIVATE KEY-----\n`

it.each([
  ['a PEM file', PEM],
  ['a service account', JSON.stringify({ project_id: 'shop', private_key_id: STRONG, private_key: PEM }, null, 2)],
  ['the login of a database', JSON.stringify({ engine: 'mysql', username: 'admin', password: STRONG, port: 3306 })],
  ['a JSON Web Key', JSON.stringify({ kty: 'RSA', kid: '1', e: 'AQAB', d: STRONG })],
  ['JSON with switches', JSON.stringify({ useToken: 'true', proxyBypass: 'localhost', token: STRONG })],
  ['an env file', `PORT=80\nUSE_TOKEN=1\nREDIS_PASSWORD=\nPASSWORD=a;b&${STRONG}\nDB_PASSWORD=$PASSWORD`],
  ['a list of properties', `Server=db;Password="a;${STRONG}";Encrypt=true`],
])('%s with a strong key is not guessable', (_, secret) => {
  expect(isGuessable(secret)).toBe(false)
})
