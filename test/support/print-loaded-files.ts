// Preloaded with `node --import`. When the process exits, this writes the URLs of all files that it has loaded to stderr.
import { Session } from 'node:inspector'

process.on('exit', () => {
  const session = new Session()
  session.connect()
  session.on('Debugger.scriptParsed', ({ params: { url } }) => {
    if (url.startsWith('file:') && url !== import.meta.url) process.stderr.write(`loaded ${url}\n`)
  })
  // The debugger reports the existing scripts before this call returns.
  session.post('Debugger.enable')
})
