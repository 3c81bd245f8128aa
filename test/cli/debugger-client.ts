import { once } from 'node:events'
import type { Debugger } from 'node:inspector'
import { SourceMap } from 'node:module'
import { pathToFileURL } from 'node:url'
import { WebSocket } from 'ws'

/** Attaches as an editor does, and sets a breakpoint through the source map of `file`. Lines count from 0. */
export async function attachDebugger(address: string, { file, line }: { file: string; line: number }) {
  const targets = (await (await fetch(`http://${address}/json/list`)).json()) as [{ webSocketDebuggerUrl: string }]
  const socket = new WebSocket(targets[0].webSocketDebuggerUrl)
  const scripts: Debugger.ScriptParsedEventDataType[] = []
  let lastId = 0
  socket.on('message', (data) => {
    const { id, method, params } = JSON.parse(String(data))
    socket.emit(method ?? `reply ${id}`, params)
  })
  socket.on('Debugger.scriptParsed', (script) => scripts.push(script))
  const send = (method: string, params = {}) => {
    lastId++
    socket.send(JSON.stringify({ id: lastId, method, params }))
    return once(socket, `reply ${lastId}`)
  }
  await once(socket, 'open')
  await send('Debugger.enable')
  for (const { scriptId, sourceMapURL, endLine } of scripts) {
    if (!sourceMapURL?.startsWith('data:')) continue
    const payload = JSON.parse(Buffer.from(sourceMapURL.split(',')[1]!, 'base64').toString())
    if (!payload.sources.includes(pathToFileURL(file).href)) continue
    const map = new SourceMap(payload)
    const entries = Array.from({ length: endLine }, (_, at) => map.findEntry(at, 1_000))
    const lineNumber = entries.findIndex((entry) => 'originalLine' in entry && entry.originalLine === line)
    await send('Debugger.setBreakpoint', { location: { scriptId, lineNumber } })
    return { paused: once(socket, 'Debugger.paused'), detach: () => socket.close(), send }
  }
  throw new Error(`no script maps to ${file}`)
}
