import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { serverRoot } from '../../common/process/server-package.js'

const OWN_FILES = ['console.css', 'session.js', 'forms.js', 'live.js', 'charts.js', 'series.js']

/** Reads the console's style sheets and scripts, uPlot included, so that a browser needs no other site. */
export function readAssets(): Promise<{ path: string; type: string; text: string }[]> {
  const require = createRequire(import.meta.url)
  const files = {
    ...Object.fromEntries(OWN_FILES.map((name) => [name, join(serverRoot, 'assets', 'console', name)])),
    'uplot.js': require.resolve('uplot/dist/uPlot.esm.js'),
    'uplot.css': require.resolve('uplot/dist/uPlot.min.css'),
  }
  const assets = Object.entries(files).map(async ([name, file]) => ({
    path: `/assets/${name}`,
    type: name.endsWith('.css') ? 'text/css' : 'text/javascript',
    text: await readFile(file, 'utf8'),
  }))
  return Promise.all(assets)
}
