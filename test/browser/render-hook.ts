import { createElement, StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { onTestFinished, vi } from 'vitest'

/** Mounts a component that calls the hook until the test ends, and returns an array with the result of each render. */
export function renderHook<Result>(useHook: () => Result): Result[] {
  const results: Result[] = []
  function Probe(): null {
    results.push(useHook())
    return null
  }
  // Components that render nothing need only this much of a DOM.
  vi.stubGlobal('window', { HTMLIFrameElement: class {} })
  const ownerDocument = { addEventListener() {} }
  const root = createRoot({ nodeType: 1, tagName: 'DIV', ownerDocument, addEventListener() {} } as never)
  root.render(createElement(StrictMode, null, createElement(Probe)))
  onTestFinished(async () => {
    root.unmount()
    // React reads `window` in the tasks that it has scheduled.
    await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
    vi.unstubAllGlobals()
  })
  return results
}
