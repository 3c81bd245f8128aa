import { expect, it } from 'vitest'
import { type Content, html, raw } from '../../../src/platform/console/html.js'

it.each<[string, Content, string]>([
  ['a text', `<a href="x" id='y'>&amp;`, '&lt;a href=&quot;x&quot; id=&#39;y&#39;&gt;&amp;amp;'],
  ['zero', 0, '0'],
  ['null, undefined and false', [null, undefined, false], ''],
  ['nested arrays', ['<', [['>'], 1]], '&lt;&gt;1'],
  ['a template', html`<b>${'<'}</b>`, '<b>&lt;</b>'],
  ['markup among texts', ['<', raw('<br>'), [html`<hr>`]], '&lt;<br><hr>'],
  ['markup that has become a text', `${html`<br>`}`, '&lt;br&gt;'],
])('renders %s', (_what, content, expected) => {
  expect(html`<p>${content}</p>`.toString()).toBe(`<p>${expected}</p>`)
})

it('keeps a value inside its attribute', () => {
  expect(html`<a title="${'" onclick="x'}">`.toString()).toBe('<a title="&quot; onclick=&quot;x">')
})

it.each<[string, unknown, string]>([
  ['an object that claims to be markup', { isEscaped: true, toString: () => '<br>' }, '&lt;br&gt;'],
  ['such an object with callbacks, in an array', [{ isEscaped: true, callbacks: 1 }], '[object Object]'],
  ['a buffer', Buffer.from('<br>'), '&lt;br&gt;'],
  ['a promise', Promise.resolve('<br>'), '[object Promise]'],
])('renders %s as a text, although its type is not allowed', (_what, value, expected) => {
  expect(html`${value as Content}`.toString()).toBe(expected)
})
