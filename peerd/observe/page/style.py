"""The page's style sheet. Each text colour has a contrast ratio of at least 4.5 against its background."""

CSS = """
:root{color-scheme:light dark;
--page:#f4f6f8;--card:#ffffff;--text:#1b2128;--soft:#55606c;--line:#d3d9e0;--accent:#0a55b0;--code:#eef1f4;
--error:#a8121c;--error-back:#fdeaea;--warning:#714600;--warning-back:#fff2cf;
--unknown:#50497c;--unknown-back:#eeecf8;--ok:#0f5f2c;--ok-back:#e4f5e9;--info:#4c5661;--info-back:#eaedf0}
@media (prefers-color-scheme:dark){:root{
--page:#0e1217;--card:#171c23;--text:#e4e9ef;--soft:#a2adba;--line:#2f3742;--accent:#86bdff;--code:#222933;
--error:#ffa8a3;--error-back:#451a1d;--warning:#f5cd6c;--warning-back:#3a2c06;
--unknown:#c9c0ff;--unknown-back:#2a2548;--ok:#85e0a3;--ok-back:#123420;--info:#b4bec9;--info-back:#262d36}}
*{box-sizing:border-box}
html{scroll-padding-top:1rem}
body{margin:0;background:var(--page);color:var(--text);overflow-wrap:anywhere;
font:16px/1.5 system-ui,-apple-system,"Segoe UI",sans-serif}
.hidden{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%);white-space:nowrap}
a{color:var(--accent)}
:focus-visible{outline:3px solid var(--accent);outline-offset:2px;border-radius:3px}
.skip{position:absolute;left:1rem;top:-4rem;background:var(--card);padding:.5rem 1rem;z-index:1}
.skip:focus{top:.5rem}
header,main,footer{max-width:84rem;margin:auto;padding:0 1rem}
header{padding-top:1.5rem}
h1{font-size:1.6rem;line-height:1.2;margin:0}
h1 small,th small,td small{display:block;font-size:.8rem;font-weight:400;color:var(--soft)}
h2{font-size:1.15rem;margin:0 0 .75rem}
p{margin:0 0 .4rem}
code{background:var(--code);border-radius:4px;padding:.1em .3em;
font:.88em ui-monospace,Menlo,Consolas,monospace}
.summary{margin:1rem 0;padding:.8rem 1rem;border-radius:10px;border-left:6px solid;font-size:1.1rem}
.summary a{color:inherit;font-weight:600}
.error{color:var(--error)}.warning{color:var(--warning)}.unknown{color:var(--unknown)}.ok{color:var(--ok)}
.info{color:var(--info)}
.badge,.summary{color:var(--text);background:var(--card)}
.badge.error,.summary.error{color:var(--error);background:var(--error-back)}
.badge.warning,.summary.warning{color:var(--warning);background:var(--warning-back)}
.badge.unknown,.summary.unknown{color:var(--unknown);background:var(--unknown-back)}
.badge.ok,.summary.ok{color:var(--ok);background:var(--ok-back)}
.badge.info{color:var(--info);background:var(--info-back)}
.badge{display:inline-block;margin:0 .3rem .2rem 0;
padding:.05rem .55rem;border-radius:1rem;font-size:.88rem;font-weight:600}
.tools{display:flex;flex-wrap:wrap;gap:.5rem 1.5rem;align-items:center;margin-bottom:1rem}
.tools form{display:flex;flex:1 1 20rem;gap:.5rem;align-items:center}
.tools ul{display:flex;flex-wrap:wrap;gap:.25rem 1rem;list-style:none;margin:0;padding:0}
input,button{font:inherit;color:inherit;background:var(--card);border:1px solid var(--soft);border-radius:8px;
padding:.35rem .7rem}
input{flex:1;min-width:0}
button{cursor:pointer;font-weight:600}
section{background:var(--card);border:1px solid var(--line);border-radius:12px;padding:1rem;margin:0 0 1rem}
.cluster{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,24rem),1fr));gap:1rem 2rem}
dl{margin:0;display:grid;grid-template-columns:max-content 1fr;gap:.45rem 1rem;align-content:start}
dt{color:var(--soft)}dd{margin:0;min-width:0}dd p b{color:var(--text)}
dd p{color:var(--soft);font-size:.9rem;margin:.1rem 0}
.steps{list-style:none;margin:0 0 .6rem;padding:0}
.steps li{display:grid;grid-template-columns:7.5rem 11rem minmax(0,1fr);gap:.1rem .8rem;padding:.45rem 0;
border-top:1px solid var(--line);font-size:.94rem}
.steps li>*{min-width:0;overflow:clip}.steps small{display:block;color:var(--soft);font-size:.8rem}
.changes li{grid-template-columns:minmax(4.2rem,max-content) 17rem minmax(0,1fr)}
.hint{background:var(--info-back);border-radius:8px;padding:.4rem .7rem;margin-bottom:.8rem}
.call{display:flex;flex-wrap:wrap;gap:.5rem;align-items:center;margin-bottom:.8rem}
.call label{display:flex;gap:.5rem;align-items:center;white-space:nowrap;min-width:0}
.call label:first-of-type{flex:0 1 26rem}
figure{margin:0}
svg{display:block;width:100%;max-width:31rem;margin:auto}
svg text{text-anchor:middle;font-size:15px;fill:var(--text);unicode-bidi:plaintext}
svg .label{font-weight:600}svg .word{font-size:14px;fill:currentColor}
svg .number{font-size:13px;fill:currentColor;stroke:var(--card);stroke-width:12;
stroke-linejoin:round;paint-order:stroke}
figcaption{color:var(--soft);font-size:.9rem;text-align:center}
.site rect{fill:var(--card);stroke:currentColor;stroke-width:2}
.link{fill:none;stroke:currentColor;stroke-width:3}
.link.error{stroke-dasharray:3 7}.link.warning{stroke-dasharray:10 5}.link.unknown{stroke-dasharray:1 6}
table{width:100%;border-collapse:collapse;font-size:.94rem}
thead th{font-size:.8rem;color:var(--soft);white-space:nowrap}
th,td{text-align:left;vertical-align:top;padding:.55rem .6rem;border-top:1px solid var(--line)}
thead th{border-top:0;padding-top:0}
tbody th,td{overflow:clip}
tbody th{font-weight:600;width:25%}
td{min-width:5.2rem}
td:last-child{width:32%}
time,.badge,td[data-label^=Bytes],td[data-label=Loss]{white-space:nowrap}
details{margin-top:.15rem}summary{color:var(--accent);cursor:pointer}
details p{border-left:3px solid var(--line);padding-left:.7rem;margin:.4rem 0}
.clusters{display:flex;flex-wrap:wrap;gap:.2rem .9rem;list-style:none;margin:0;padding:0}
.count{font-size:.9rem;font-weight:600;margin-left:.7rem;white-space:nowrap}
.note,footer{color:var(--soft)}.note+table{margin-top:.9rem}
.pager{display:flex;flex-wrap:wrap;gap:.5rem 1.2rem;padding-top:.8rem;border-top:1px solid var(--line)}
footer{padding-bottom:2rem;font-size:.9rem}
@media (min-width:52.01rem) and (max-width:76rem){
:is(#peers,#traffic) table{font-size:.85rem}:is(#peers,#traffic) :is(th,td){padding-inline:.3rem}
:is(#peers,#traffic) thead th{white-space:normal;overflow-wrap:normal;vertical-align:bottom}
:is(#peers,#traffic) tbody th{min-width:9rem}
:is(#peers,#traffic) td:not(:last-child){min-width:0;overflow-wrap:normal}
#peers :is(time,.badge){white-space:normal}
}
@media (max-width:52rem){
table,tbody,tr,th,td{display:block;width:auto}
thead{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%)}
tbody tr{border-top:1px solid var(--line);padding:.7rem 0}
tbody tr:first-child{border-top:0;padding-top:0}
tbody th,tbody td,td:last-child{border:0;padding:.12rem 0;width:auto}
td[data-label]::before{content:attr(data-label) ": ";color:var(--soft)}
td:empty{display:none}td[data-label=State]::before,td[data-label^=Why]::before{content:none}
h1{font-size:1.25rem}.summary{font-size:1rem}
.clusters{display:inline-flex}
.steps li{grid-template-columns:max-content minmax(0,1fr)}.steps li>:last-child{grid-column:1/-1}
dl{grid-template-columns:1fr;gap:0}dd{margin-bottom:.5rem}
}
@media print{.tools,.skip,.pager{display:none}section{break-inside:avoid}}
"""
