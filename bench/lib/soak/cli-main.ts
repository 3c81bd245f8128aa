// The command line tool, with small limits and a memory probe. The bundled tool has its own copy of the limits.
import { shrinkLimits } from './limits.js'
import { serveProbe } from './probe.js'

shrinkLimits()
await serveProbe()
await import('../../../cli/main.js')
