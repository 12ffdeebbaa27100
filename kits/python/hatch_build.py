"""Adds the binary KIT_BINARY, whose directory is named GOOS-GOARCH, to the wheel."""

import os
from pathlib import Path

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# The Linux binaries are static, so they run with either C library. Go requires macOS 12.
PLATFORMS = {
    "linux-amd64": "manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    "linux-arm64": "manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    "darwin-amd64": "macosx_12_0_x86_64",
    "darwin-arm64": "macosx_12_0_arm64",
    "windows-amd64": "win_amd64",
    "windows-arm64": "win_arm64",
}

# A binary that was built for the local machine may be linked to its C library, so its wheel must not claim to be portable.
LOCAL_PLATFORMS = PLATFORMS | {"linux-amd64": "linux_x86_64", "linux-arm64": "linux_aarch64"}


class AddBinary(BuildHookInterface):
    def initialize(self, version, build_data):
        binary = Path(os.environ["KIT_BINARY"])
        target = binary.parent.name
        build_data["pure_python"] = False
        platforms = LOCAL_PLATFORMS if "KIT_IS_LOCAL" in os.environ else PLATFORMS
        build_data["tag"] = f"py3-none-{platforms[target]}"
        build_data["force_include"][str(binary)] = f"jocko/bin/{binary.name}"
