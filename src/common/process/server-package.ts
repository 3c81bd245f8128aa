/** Only the server's package contains this module. Importing it checks that the installed SDK fits the server. */
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { packageVersion } from './package.js'

const require = createRequire(import.meta.url)

/** The folder of the server's package. In a checkout, this is also the folder of the SDK. */
export const serverRoot = dirname(require.resolve('#server-package.json'))

// The server uses the SDK's internals, and some package managers only warn about a peer in the wrong version.
const { version } = require('#server-package.json') as { version: string }
if (version !== packageVersion()) {
  const problem = `holdfast-server ${version} cannot run with holdfast ${packageVersion()}`
  throw new Error(`${problem}; install both packages in the same version`)
}
