// The game as a deployed app, page included: `holdfast deploy app.ts --app cards`.
import { defineApp } from 'holdfast/app'
import { httpApi } from './http.js'

export { Table } from './table.js'
export { Wallet } from './wallet.js'

export default defineApp({ ...httpApi, assets: new URL('page', import.meta.url) })
