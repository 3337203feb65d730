"""Every command in the manual is run by some test."""

import re
import subprocess

from tests.support.rigs.documented import ON_KIND, ROOT, RUN_BY, TUTORIAL, commands, with_commands


def test_each_block_of_commands_belongs_to_a_test_that_reads_it_from_the_page():
    sections = {(page, heading) for page, heading, _ in with_commands()}
    assert sections >= set(RUN_BY)
    for page, heading in sections - set(RUN_BY) - ON_KIND:
        text = (ROOT / page).read_text("utf-8").partition(f"## {heading}\n")[2].partition("\n## ")[0]
        assert "needs a cloud" in text, f"no test runs the commands of {page}, {heading}"
    for (page, _), test in RUN_BY.items():
        text = (ROOT / test).read_text("utf-8")
        assert page.removeprefix("docs/") in text, f"{test} does not read {page}"


def test_make_has_the_commands_of_readme():
    """`--dry-run` is needed because `make test` would run this test again."""
    (text,) = commands("README.md", "Try it")
    demo, quick, test = (line.partition("#")[0].split() for line in text.splitlines())
    for command, does in ((demo, "peerd demo"), (quick, "pytest"), (test, "pytest")):
        planned = subprocess.run(
            [*command, "--dry-run"], cwd=ROOT, capture_output=True, text=True, check=False
        )
        assert does in planned.stdout, planned.stderr


def test_readme_installs_as_the_guides_do():
    """`make test-real` runs those."""
    guides = "".join(text for page, _, text in with_commands() if page != "README.md")
    for text in commands("README.md", "Install"):
        assert text in guides


def test_the_tutorial_joins_as_the_readme_does():
    (text,) = commands(TUTORIAL, "Join the clusters")
    assert text in "".join(commands("README.md", "Install"))


def test_bash_can_read_the_commands_that_need_kind():
    for section in ON_KIND:
        (text,) = commands(*section)
        done = subprocess.run(["bash", "-n"], input=text, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, ""), section


def test_no_block_undoes_its_own_work_if_it_is_pasted_whole():
    """The reader must also get to read what a drain prints before the links go."""
    does = r"peerd (install|join|machine add|multicluster (link|drain)) |helm (install|upgrade) peerd "
    undoes = r"peerd (leave|uninstall|machine remove|multicluster unlink) |helm .*(rollback|uninstall) "
    undoes += "(?!istiod )"  # a move to mode standalone removes istiod, which it has not installed
    both = [
        (page, heading)
        for page, heading, text in with_commands()
        if re.search(does, text) and re.search(undoes, text)
    ]
    assert both == []
